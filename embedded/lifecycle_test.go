//go:build unix

package embedded

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// asProgram is the environment variable that makes the test binary run programMain. It holds the programSettings.
const asProgram = "EMBEDDED_PROGRAM"

// lateFailure is a snapshot-count with which the program's etcd panics after it has locked its log.
const lateFailure = 666

type programSettings struct {
	Name, PeerURL, ClientURL, MetricsURL, Dir string
	Endpoints                                 []string
	Client, Peer                              etcdtest.TLSFiles
}

// A request is a call that the program makes with these settings of etcd.
type request struct {
	Call     string // found, join, replace or leave
	Old      string // the member to replace
	Settings map[string]string
}

type response struct {
	Err           string // "" after a success
	Reverted      bool
	SnapshotCount uint64 // of the running server; 0 if there is none
}

// programMain responds to each request on its standard input.
func programMain(text string) {
	var p programSettings
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		log.Fatal(err)
	}
	server := &Server{File: filepath.Join(p.Dir, "etcd.yaml"), Edit: func(config *embed.Config) {
		if config.SnapshotCount == lateFailure {
			debug.SetGCPercent(-1) // a finalizer would release the lock
			config.ZapLoggerBuilder = panicAfterLock()
		}
	}}
	defer server.Close()
	requests, responses := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for r := (request{}); requests.Decode(&r) == nil; r = (request{}) {
		var got response
		if err := p.perform(server, r); err != nil {
			got.Err, got.Reverted = err.Error(), errors.Is(err, member.ErrReverted)
		}
		if etcd := server.Etcd(); etcd != nil {
			got.SnapshotCount = etcd.Config().SnapshotCount
		}
		_ = responses.Encode(got) // the test fails without it
	}
}

func (p programSettings) perform(server *Server, r request) error {
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute)
	defer cancel()
	clientTLS := etcdjoin.TLSFiles{TrustedCAFile: p.Client.CA, CertFile: p.Client.Cert, KeyFile: p.Client.Key}
	peerTLS := etcdjoin.TLSFiles{TrustedCAFile: p.Peer.CA, CertFile: p.Peer.Cert, KeyFile: p.Peer.Key}
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: p.Endpoints, ClientTLS: clientTLS, PeerTLS: peerTLS})
	if err != nil {
		return err
	}
	defer client.Close()
	server.Spec = manifest.Spec{
		DataDir: filepath.Join(p.Dir, "data"), AdvertiseClientURLs: []string{p.ClientURL}, MetricsURLs: []string{p.MetricsURL},
		ClientTLS: manifest.TLS{TrustedCAFile: p.Client.CA, CertFile: p.Client.Cert, KeyFile: p.Client.Key},
		PeerTLS:   manifest.TLS{TrustedCAFile: p.Peer.CA, CertFile: p.Peer.Cert, KeyFile: p.Peer.Key},
		Settings:  r.Settings,
	}
	config := server.Config()
	config.Logger, config.RejoinIfWiped, config.ReadWithin = slog.Default(), true, 5*time.Second
	joiner, err := learner.NewJoiner(client, p.Name, config)
	if err != nil {
		return err
	}
	switch r.Call {
	case "found":
		_, err = manifest.Founding{Name: p.Name, PeerURLs: []string{p.PeerURL}, Known: client}.Ensure(ctx, config)
	case "replace":
		_, err = joiner.ReplaceByName(ctx, r.Old, p.PeerURL)
	case "leave":
		err = joiner.Leave(ctx)
	default:
		_, err = server.Join(ctx, client, p.Name, p.PeerURL, config)
	}
	return err
}

// A process runs programMain with the ports and the directory of an unstarted server.
type process struct {
	programSettings
	t     *testing.T
	ports *etcdtest.Server

	requests  io.Writer
	responses *bufio.Scanner
	kill      func()
}

func newProcesses(t *testing.T, c *etcdtest.Cluster, names ...string) (all []*process) {
	var endpoints []string
	for _, name := range names {
		s := c.NewServer(name)
		client, peer := c.Files()
		endpoints = append(endpoints, s.ClientURL)
		all = append(all, &process{t: t, ports: s, programSettings: programSettings{
			Name: name, PeerURL: s.PeerURL, ClientURL: s.ClientURL, MetricsURL: s.MetricsURL, Dir: t.TempDir(), Client: client, Peer: peer,
		}})
	}
	for _, p := range all {
		p.Endpoints = endpoints
		p.boot()
	}
	return all
}

func (p *process) boot() {
	settings, err := json.Marshal(p.programSettings)
	require.NoError(p.t, err)
	ctx, cancel := context.WithCancel(p.t.Context())
	cmd := exec.CommandContext(ctx, os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), asProgram+"="+string(settings), "GORACE=halt_on_error=1"), p.t.Output()
	requests, inErr := cmd.StdinPipe()
	responses, outErr := cmd.StdoutPipe()
	require.NoError(p.t, cmp.Or(inErr, outErr, cmd.Start()))
	p.requests, p.responses = requests, bufio.NewScanner(responses)
	p.kill = func() { cancel(); _ = cmd.Wait() }
	p.t.Cleanup(p.kill)
}

func (p *process) reboot() {
	p.kill()
	p.boot()
}

// atOnce sends the request to all processes, and then waits for their responses.
func atOnce(r request, all ...*process) (responses []response) {
	for _, p := range all {
		require.NoError(p.t, json.NewEncoder(p.requests).Encode(r))
	}
	for _, p := range all {
		var got response
		require.True(p.t, p.responses.Scan(), "%s has crashed", p.Name)
		require.NoError(p.t, json.Unmarshal(p.responses.Bytes(), &got))
		responses = append(responses, got)
	}
	return responses
}

func withCount(call string, snapshotCount int) request {
	return request{Call: call, Settings: map[string]string{
		"snapshot-count": fmt.Sprint(snapshotCount), "log-level": "fatal", "unsafe-no-fsync": "true", "heartbeat-interval": "200", "election-timeout": "2000",
	}}
}

func TestProcessesWithMutualTLSKeepAllWritesDuringLifeOfTheirCluster(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	ports := etcdtest.Start(t, 0, etcdtest.WithTLS())
	all := newProcesses(t, ports, "a", "b", "c", "d")
	a, b, c, d := all[0], all[1], all[2], all[3]
	succeeds := func(stage string, r request, snapshotCount uint64, hosts ...*process) {
		t.Helper()
		t.Log("STAGE:", stage)
		require.Equal(t, slices.Repeat([]response{{SnapshotCount: snapshotCount}}, len(hosts)), atOnce(r, hosts...), stage)
	}

	succeeds("founding", withCount("found", 5000), 5000, a)
	writers := ports.WritersTo(2, 100*time.Millisecond, a.ports, b.ports)
	succeeds("simultaneous joins", withCount("join", 5000), 5000, a, b, c)

	a.kill()
	b.kill()
	c.reboot()
	a.boot()
	b.boot()
	succeeds("power cut", withCount("join", 5000), 5000, a, b, c)

	b.reboot()
	require.NoError(t, os.RemoveAll(filepath.Join(b.Dir, "data")))
	succeeds("wiped disk", withCount("join", 5000), 5000, b)

	replacement := withCount("replace", 5000)
	replacement.Old = c.Name
	succeeds("replacement", replacement, 5000, d)
	c.kill()
	succeeds("changed setting", withCount("join", 7777), 7777, a, b, d)

	t.Log("STAGE: faulty setting")
	faulty := withCount("join", 8888)
	faulty.Settings["auth-token"] = "jwt,priv-key=/missing,sign-method=RS256"
	got := atOnce(faulty, d)[0]
	require.Equal(t, response{Err: got.Err, Reverted: true, SnapshotCount: 7777}, got)
	require.Contains(t, got.Err, "auth-token")

	t.Log("STAGE: a start that keeps the data locked")
	got = atOnce(withCount("join", lateFailure), d)[0]
	require.Zero(t, got.SnapshotCount)
	require.Contains(t, got.Err, "restart this program")
	d.reboot()
	got = atOnce(withCount("join", lateFailure), d)[0]
	require.Equal(t, response{Err: got.Err, Reverted: true, SnapshotCount: 7777}, got)
	succeeds("corrected setting", withCount("join", 9999), 9999, d)
	require.NoFileExists(t, filepath.Join(d.Dir, ".etcd.yaml.failed"))

	writers.Stop()
	for _, p := range []*process{a, b, d} {
		requireWrites(t, ports, writers, p)
	}
	succeeds("leave", withCount("leave", 9999), 0, d)
	requireWrites(t, ports, writers, a)
}

// requireWrites reads from p alone, because Writers.Check would compare only the servers that etcdtest has started.
func requireWrites(t *testing.T, c *etcdtest.Cluster, writers *etcdtest.Writers, p *process) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	found, err := c.ClientFor(p.ports).Get(ctx, "etcdtest/writers/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	require.NoError(t, err)
	stored, acknowledged := map[string]bool{}, 0
	for _, kv := range found.Kvs {
		stored[string(kv.Key)] = true
	}
	for _, w := range writers.History() {
		if w.Err == nil {
			acknowledged++
			require.True(t, stored[w.Key], "acknowledged writes are lost: %s lacks %s", p.Name, w.Key)
		}
	}
	require.NotZero(t, acknowledged)
	t.Logf("%s has all %d acknowledged writes", p.Name, acknowledged)
}
