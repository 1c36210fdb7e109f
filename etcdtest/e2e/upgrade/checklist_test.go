package upgrade_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/etcdtools"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

// The test follows docs/procedures/etcd-upgrades.md. Its cluster has TLS and a password, and was grown with learners on a
// release that does not save their promotion.
func TestUpgradeFromEtcd3516To37AndBackTo35KeepsVotersAndWrites(t *testing.T) {
	level.Need(t, level.Large)
	var (
		oldNames = []string{"--experimental-initial-corrupt-check=true", "--experimental-watch-progress-notify-interval=5s"}
		newNames = []string{"--feature-gates=InitialCorruptCheck=true", "--watch-progress-notify-interval=5s"}
		withV2   = append([]string{disableV2}, oldNames...)
	)
	u := growForUpgrade(t, "3.5.16", withV2)
	requireVotersHeld := u.watchVoters()
	var written []*etcdtest.Writers
	for _, change := range []struct {
		release string
		flags   []string
		prepare func()
	}{
		{etcd35, withV2, func() {}},
		{etcd36, oldNames, u.prepareEtcd36},
		{etcd37, newNames, u.requireNoServerListsLearner},
		{etcd36, newNames, func() { u.enableDowngrade("3.6") }},
		{etcd35, oldNames, func() { u.enableDowngrade("3.5") }},
	} {
		t.Logf("from %s to %s", u.release, change.release)
		writers := u.WritersTo(1, 20*time.Millisecond, u.servers...)
		u.checkAndBackUp()
		change.prepare()
		u.installAndRestart(change.release, change.flags)
		writers.Stop()
		written = append(written, writers)
	}

	requireVotersHeld()
	for _, writers := range written {
		require.NotZero(t, kit.RequireNoLostWrite(t, writers).Acknowledged)
	}
	requireEachWritable(t, u.Cluster, u.servers...)
}

// v2CheckSource is etcdutl with only its subcommand check.
const v2CheckSource = `package main

import (
	"os"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/etcdutl/v3/etcdutl"
)

func main() {
	root := &cobra.Command{Use: "etcdutl"}
	root.AddCommand(etcdutl.NewCheckCommand())
	if root.Execute() != nil {
		os.Exit(1)
	}
}
`

// An upgradedCluster has three voters. Its methods are the steps of docs/procedures/etcd-upgrades.md.
type upgradedCluster struct {
	*etcdtest.Cluster
	t                *testing.T
	servers          []*etcdtest.Server
	ids              []uint64 // member IDs before the first upgrade, sorted
	release          string   // the release that all servers run
	root             cluster.Client
	etcdctl, etcdutl string
}

func growForUpgrade(t *testing.T, release string, flags []string) *upgradedCluster {
	t.Helper()
	c := start(t, 1, release, etcdtest.WithTLS(), cheapPasswords)
	u := &upgradedCluster{
		Cluster: c, t: t, release: release, servers: append(c.Servers(), c.NewServer("second"), c.NewServer("third")),
		etcdctl: etcdtools.Etcdctl(t, etcd37), etcdutl: etcdtest.Program(t, etcd35, v2CheckSource),
	}
	restart(t, u.servers[0], flags...)
	root := cluster.NewClient(kit.RootClient(t, c, u.servers...), cluster.ClientConfig{
		ClientTLS: c.ClientTLS(), PeerTLS: c.PeerTLS(), EndpointTimeout: 20 * time.Second, // for a busy machine
	})
	t.Cleanup(root.Close)
	u.root = root
	for _, s := range u.servers[1:] {
		_, err := joinerWith(t, root, s, release, flags).Join(kit.Within(t, 2*time.Minute), s.PeerURL)
		require.NoError(t, err, s.Name)
	}
	for _, s := range u.servers {
		u.ids = append(u.ids, s.MemberID())
	}
	slices.Sort(u.ids)
	return u
}

// voterIDs returns the sorted IDs of the voters among the members.
func voterIDs(members []*etcdserverpb.Member) (ids []uint64) {
	for _, m := range members {
		if !m.IsLearner {
			ids = append(ids, m.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// watchVoters keeps reading the member list of each server, because the lists can differ after an upgrade.
// The returned function requires that each server has responded, and has always listed the original voters.
func (u *upgradedCluster) watchVoters() (requireHeld func()) {
	responses := make([]atomic.Int64, len(u.servers))
	var wrong atomic.Value
	for i, s := range u.servers {
		cli := u.ClientFor(s)
		repeat(u.t, 100*time.Millisecond, func(ctx context.Context, _ int) {
			list, err := cli.MemberList(ctx)
			if err != nil { // the server is restarting
				return
			}
			responses[i].Add(1)
			if !slices.Equal(u.ids, voterIDs(list.Members)) {
				wrong.CompareAndSwap(nil, fmt.Sprintf("%s has listed %v", s.Name, list.Members))
			}
		})
	}
	return func() {
		u.t.Helper()
		require.Nil(u.t, wrong.Load())
		for i, s := range u.servers {
			require.NotZero(u.t, responses[i].Load(), s.Name)
		}
	}
}

// ctl runs etcdctl as root with the first server as its endpoint, and returns its output.
func (u *upgradedCluster) ctl(args ...string) (string, error) {
	files, _ := u.Files()
	cmd := exec.CommandContext(requestCtx(u.t), u.etcdctl, args...)
	cmd.Env = append(os.Environ(), "ETCDCTL_ENDPOINTS="+u.servers[0].ClientURL, "ETCDCTL_USER=root:secret of root",
		"ETCDCTL_CACERT="+files.CA, "ETCDCTL_CERT="+files.Cert, "ETCDCTL_KEY="+files.Key,
		"ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (u *upgradedCluster) mustCtl(args ...string) {
	u.t.Helper()
	out, err := u.ctl(args...)
	require.NoError(u.t, err, "etcdctl %v: %s", args, out)
}

// requireStatus requires the facts that etcdjoin status shows: the original voters run u.release, and there is no ghost.
func (u *upgradedCluster) requireStatus() {
	u.t.Helper()
	state, err := cluster.Look(requestCtx(u.t), u.root)
	require.NoError(u.t, err)
	require.Empty(u.t, state.Ghosts())
	require.Len(u.t, state.Members, len(u.ids))
	for _, m := range state.Members {
		require.Contains(u.t, u.ids, uint64(m.ID))
		require.False(u.t, m.Learner, m.Name)
		require.Equal(u.t, u.release, m.Status.Version, m.Name)
	}
}

func (u *upgradedCluster) checkAndBackUp() {
	u.t.Helper()
	u.requireStatus()
	u.mustCtl("snapshot", "save", filepath.Join(u.t.TempDir(), "backup.db"))
}

// prepareEtcd36 takes the steps for a cluster that has run neither 3.4 nor the v2 API.
func (u *upgradedCluster) prepareEtcd36() {
	u.t.Helper()
	for _, s := range u.servers {
		u.mustCtl("member", "update", kit.IDOf(s).String(), "--peer-urls="+s.PeerURL)
	}
	for _, s := range u.servers {
		out, err := exec.CommandContext(requestCtx(u.t), u.etcdutl, "check", "v2store", "--data-dir", s.Dir).CombinedOutput()
		require.NoError(u.t, err, "%s", out)
	}
}

func (u *upgradedCluster) requireNoServerListsLearner() {
	u.t.Helper()
	peer := &http.Transport{TLSClientConfig: u.PeerTLS(), DisableKeepAlives: true}
	for _, s := range u.servers {
		req, err := http.NewRequestWithContext(requestCtx(u.t), http.MethodGet, s.PeerURL+"/members", nil)
		require.NoError(u.t, err)
		resp, err := peer.RoundTrip(req)
		require.NoError(u.t, err)
		var members []*etcdserverpb.Member
		require.NoError(u.t, json.NewDecoder(resp.Body).Decode(&members))
		require.NoError(u.t, resp.Body.Close())
		require.Equal(u.t, u.ids, voterIDs(members), s.Name)
	}
}

// enableDowngrade returns when all servers have the storage version of that minor release.
func (u *upgradedCluster) enableDowngrade(minor string) {
	u.t.Helper()
	for ctx := requestCtx(u.t); ; time.Sleep(200 * time.Millisecond) {
		out, err := u.ctl("downgrade", "enable", minor)
		if err == nil {
			break
		}
		// The leader needs a few seconds to raise the cluster version, or to end the previous downgrade.
		require.Regexp(u.t, "invalid downgrade target version|cluster has a downgrade job in progress", out)
		require.NoError(u.t, ctx.Err(), out)
	}
	require.EventuallyWithT(u.t, func(t *assert.CollectT) {
		out, err := u.ctl("endpoint", "status", "--cluster", "-w", "fields")
		require.NoError(t, err, out)
		require.Equal(t, len(u.servers), strings.Count(out, `"StorageVersion" : "`+minor+`.0"`), out)
	}, time.Minute, 200*time.Millisecond)
}

// installAndRestart calls Restart for all servers at once. It requires that a server is stopped only while the others run.
func (u *upgradedCluster) installAndRestart(release string, flags []string) {
	u.t.Helper()
	var calls sync.WaitGroup
	for _, s := range u.servers {
		joiner := joinerWith(u.t, u.root, s, release, flags, func(config *member.Config) {
			config.Stop = func(context.Context) error {
				for _, other := range u.servers {
					assert.True(u.t, other.Running(), "%s is down at the stop of %s", other.Name, s.Name)
				}
				s.Stop()
				return nil
			}
		})
		calls.Go(func() {
			_, err := joiner.Restart(kit.Within(u.t, 3*time.Minute), s.PeerURL)
			assert.NoError(u.t, err, "restart %s with %s", s.Name, release)
		})
	}
	calls.Wait()
	require.False(u.t, u.t.Failed())
	u.release = release
	u.requireStatus()
}
