package recovery_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/etcdtools"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// This file has a cluster that is restored by hand, with etcd's own tools.

const savedKeys = 500

// restorable is a cluster with saved keys. After a restore, each voter has a separate WAL directory.
type restorable struct {
	*etcdtest.Cluster
	t        *testing.T
	release  string
	user     string // "" while auth is off
	warnings kit.Warnings
}

func newRestorable(t *testing.T, release string, voters int, opts ...etcdtest.Option) *restorable {
	r := &restorable{Cluster: kit.StartSlow(t, voters, append(opts, etcdtest.WithVersion(release))...), t: t, release: release}
	for i := range savedKeys {
		r.eventually(func(ctx context.Context) error {
			_, err := r.Client().Put(ctx, fmt.Sprint("saved/", i), "")
			return err
		})
	}
	return r
}

func (r *restorable) eventually(request func(context.Context) error) {
	r.t.Helper()
	(&site{t: r.t}).retry(request)
}

// A restoreMethod creates the data of s from a snapshot file.
type restoreMethod func(r *restorable, s *etcdtest.Server, snapshot string)

func walDirOf(s *etcdtest.Server) string { return "--wal-dir=" + filepath.Join(s.Dir, "log") }

// withWALDir is the correct restore.
func withWALDir(flags ...string) restoreMethod {
	return func(r *restorable, s *etcdtest.Server, snapshot string) {
		r.runTool(s, snapshot, append([]string{walDirOf(s)}, flags...)...)
	}
}

// withoutWALDir lets etcd begin a new log beside the restored database. It serves all keys, but a new member that
// replays this log gets none of them.
func withoutWALDir(r *restorable, s *etcdtest.Server, snapshot string) { r.runTool(s, snapshot) }

// byCopy has the effect of withoutWALDir on etcd 3.4 and 3.5.
func byCopy(r *restorable, s *etcdtest.Server, snapshot string) {
	require.NoError(r.t, os.Mkdir(s.Dir, 0o700))
	require.NoError(r.t, os.CopyFS(filepath.Join(s.Dir, "member", "snap"), os.DirFS(filepath.Dir(snapshot))))
}

func (r *restorable) runTool(s *etcdtest.Server, snapshot string, flags ...string) {
	args := append([]string{"snapshot", "restore", snapshot, "--data-dir", s.Dir, "--name", s.Name,
		"--initial-cluster", r.initialCluster(), "--initial-advertise-peer-urls", s.PeerURL}, flags...)
	out, err := exec.CommandContext(r.t.Context(), etcdtools.Restorer(r.t, r.release), args...).CombinedOutput()
	require.NoError(r.t, err, "%s", out)
}

func (r *restorable) initialCluster() string {
	var members []string
	for _, s := range r.Servers() {
		members = append(members, s.Name+"="+s.PeerURL)
	}
	return strings.Join(members, ",")
}

// saveSnapshot returns the path of a new snapshot of the first voter.
func (r *restorable) saveSnapshot() string {
	cli := r.first()
	r.requireKeysAt(cli)
	stream, err := cli.Snapshot(kit.Within(r.t, waitTimeout))
	require.NoError(r.t, err)
	defer stream.Close()
	data, err := io.ReadAll(stream)
	require.NoError(r.t, err)
	snapshot := filepath.Join(r.t.TempDir(), "db")
	require.NoError(r.t, os.WriteFile(snapshot, data, 0o600))
	return snapshot
}

// restore saves a snapshot of the first voter, and restarts all voters from it.
func (r *restorable) restore(method restoreMethod, etcdFlags ...string) {
	snapshot := r.saveSnapshot()
	for _, s := range r.Servers() {
		s.Kill()
		require.NoError(r.t, os.RemoveAll(s.Dir))
		method(r, s, snapshot)
	}
	for _, s := range r.Servers() {
		r.start(s, etcdFlags...)
	}
	r.requireKeysAt(r.first()) // an old token would wait for its raft index
}

func (r *restorable) start(s *etcdtest.Server, flags ...string) {
	usual := []string{"--initial-cluster-state=new", "--initial-cluster-token=" + defaultToken, walDirOf(s)}
	require.NoError(r.t, s.StartArgs(r.initialCluster(), slices.Concat(usual, flags)...))
}

// first returns a new client of the first voter.
func (r *restorable) first() *clientv3.Client {
	if r.user != "" {
		return kit.AsUser(r.t, r.Cluster, r.user)
	}
	return r.ClientFor(r.Servers()[0])
}

func (r *restorable) keysAt(cli *clientv3.Client) (keys int64) {
	r.t.Helper()
	r.eventually(func(ctx context.Context) error {
		got, err := cli.Get(ctx, "saved/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err == nil {
			keys = got.Count
		}
		return err
	})
	return keys
}

func (r *restorable) requireKeysAt(cli *clientv3.Client) {
	r.t.Helper()
	require.EqualValues(r.t, savedKeys, r.keysAt(cli))
}

func (r *restorable) client() cluster.Client {
	client := cluster.NewClient(r.ClientFor(r.Servers()...), cluster.ClientConfig{})
	r.t.Cleanup(client.Close)
	return client
}

func (r *restorable) joiner(s *etcdtest.Server, changes ...func(*member.Config)) *learner.LearnerJoiner {
	config := kit.Config(r.t, s)
	log := config.Observe
	config.Observe = func(e member.Event) {
		log(e)
		r.warnings.Observe(e)
	}
	for _, change := range append(changes, kit.OnDisk(s)) {
		change(&config)
	}
	j, err := learner.NewJoiner(r.client(), s.Name, config)
	require.NoError(r.t, err)
	return j
}

func (r *restorable) join(s *etcdtest.Server, changes ...func(*member.Config)) error {
	_, err := r.joiner(s, changes...).Join(kit.Within(r.t, time.Minute), s.PeerURL)
	return err
}

func (r *restorable) replace(old, s *etcdtest.Server, changes ...func(*member.Config)) error {
	_, err := r.joiner(s, changes...).Replace(kit.Within(r.t, time.Minute), r.idOf(old), s.PeerURL)
	return err
}

// idOf reads the ID from the member list, because a restore can change it.
func (r *restorable) idOf(s *etcdtest.Server) (id cluster.ID) {
	r.eventually(func(ctx context.Context) error {
		snapshot, err := cluster.Look(ctx, r.client())
		m, _ := snapshot.ByURLs(s.PeerURLs())
		id = m.ID
		return err
	})
	return id
}
