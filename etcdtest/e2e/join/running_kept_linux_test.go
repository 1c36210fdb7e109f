package join_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// A callerFault keeps a client from reading a healthy cluster through its endpoints.
type callerFault struct {
	config   clientv3.Config
	rejected bool // a server responds to this client
}

// callerFaults returns the faults for a cluster with TLS and auth. The password is outdated once the clients have logged in.
func callerFaults(t *testing.T, c *etcdtest.Cluster) map[string]callerFault {
	dead := kit.DeadURL(c)
	all, withDead := c.Endpoints(), append(c.Endpoints(), dead)
	issue := func(change func(*x509.Certificate)) *tls.Config {
		config, err := c.IssueClient(change).Config()
		require.NoError(t, err)
		return config
	}
	root := issue(func(cert *x509.Certificate) { cert.Subject.CommonName = "root" })
	expired := issue(func(cert *x509.Certificate) { cert.NotAfter = time.Now().Add(-time.Minute) })
	otherCA := root.Clone()
	otherCA.RootCAs = c.PeerTLS().RootCAs
	hung, _ := kit.HungURL(t)
	deadProxy := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(dead, "https://"))
	})
	faults := map[string]callerFault{
		"outdated endpoints": {config: clientv3.Config{Endpoints: []string{dead}, TLS: root}},
		"hung endpoint":      {config: clientv3.Config{Endpoints: []string{strings.Replace(hung, "http:", "https:", 1)}, TLS: root}},
		"dead proxy":         {config: clientv3.Config{Endpoints: all, TLS: root, DialOptions: []grpc.DialOption{deadProxy}}},
	}
	for name, config := range map[string]clientv3.Config{
		"outdated password":   {TLS: c.ClientTLS(), Username: "root", Password: "secret of root"},
		"outdated token":      {TLS: c.ClientTLS(), Token: "expired.1"},
		"expired certificate": {TLS: expired},
		"unknown certificate": {TLS: c.WrongTLS()},
		"wrong CA file":       {TLS: otherCA},
	} {
		config.Endpoints = all
		faults[name] = callerFault{config, true}
		config.Endpoints = withDead
		faults[name+" beside a dead endpoint"] = callerFault{config, true}
	}
	return faults
}

func TestFaultOfCallerNeverRestartsHealthyVoter(t *testing.T) {
	c, hosts := hostsAfterPowerCut(t, 3, etcdtest.WithTLS())
	bootHosts(t, c, hosts...)
	kit.EnableAuth(t, c)
	h := hosts[0]
	file := h.read(h.file)
	h.changeSpec()

	rows := map[string]func(*testing.T){}
	for name, fault := range callerFaults(t, c) {
		for access, reach := range map[string]cluster.ClientConfig{
			"with peer ports":        {PeerTLS: c.PeerTLS()},
			"without peer ports":     {SkipPeer: true},
			"rejected by peer ports": {PeerTLS: c.WrongTLS()},
		} {
			client := callerWith(t, fault.config, reach)
			rows[name+"/"+access] = func(t *testing.T) {
				h.callWithFault(t, client, fault)
				h.assertUntouched(t, file)
			}
		}
	}
	root := kit.Dial(t, clientv3.Config{Endpoints: c.Endpoints(), TLS: c.ClientTLS(), Username: "root", Password: "secret of root"})
	_, err := root.UserChangePassword(kit.Within(t, time.Minute), "root", "new")
	require.NoError(t, err)
	for _, h := range hosts {
		h.awaitLog("changed a password")
	}

	var wg sync.WaitGroup
	turns := make(chan struct{}, 6)
	for name, row := range rows {
		turns <- struct{}{}
		wg.Go(func() {
			defer func() { <-turns }()
			t.Run(name, row)
		})
	}
	wg.Wait()
}

// callWithFault calls Plan, Step and Join, and checks their errors.
func (h *voterHost) callWithFault(t *testing.T, client cluster.Client, fault callerFault) {
	config := h.spec.Process(h.file, h.process)
	config.StallTimeout = 2 * time.Second
	var started atomic.Bool
	start := config.Start
	config.Start = func(ctx context.Context, spec member.StartSpec) error {
		started.Store(true)
		return start(ctx, spec)
	}
	_, planErr := h.joiner(client, config).Plan(kit.Within(t, time.Minute), h.peerURL)
	stepErr := h.step(client, config)
	startedByStep := started.Swap(false)
	err := h.join(client, config)
	t.Log(err)
	if fault.config.Password != "" || fault.config.Token != "" {
		assert.ErrorIs(t, planErr, cluster.ErrDenied, "Plan")
		assert.ErrorIs(t, stepErr, cluster.ErrDenied, "Step")
		assert.ErrorIs(t, err, cluster.ErrDenied, "Join")
		assert.False(t, startedByStep || started.Load(), "Start was called")
	}
	if err == nil { // the join has found the cluster through its own peer port
		assert.False(t, fault.rejected)
		return
	}
	if started.Load() {
		assert.Regexp(t, "keeps the settings.*Membership not changed", err)
	}
	if fault.rejected {
		assert.NotContains(t, err.Error(), "no endpoint responds")
	}
	for _, endpoint := range fault.config.Endpoints {
		assert.LessOrEqual(t, strings.Count(err.Error(), endpoint), 1, endpoint)
	}
}

// The join finds the cluster through its own peer port, and the other voters respond first.
func TestVoterThatLeadsToClusterIsNotTakenForDown(t *testing.T) {
	c, hosts := hostsAfterPowerCut(t, 3)
	bootHosts(t, c, hosts...)
	h := hosts[0]
	delay := func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		err := call(ctx, method, request, reply, conn, opts...)
		if strings.HasSuffix(conn.Target(), strings.TrimPrefix(h.server.ClientURL, "http://")) {
			time.Sleep(500 * time.Millisecond)
		}
		return err
	}
	config := clientv3.Config{Endpoints: []string{kit.DeadURL(c)}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(delay)}}
	file := h.read(h.file)
	h.changeSpec()
	assert.NoError(t, h.join(callerWith(t, config, cluster.ClientConfig{EndpointTimeout: 5 * time.Second}), h.config()))
	h.assertUntouched(t, file)
}

func TestNextRunOfProgramKeepsRunningVoterAndReportsItsOwnFault(t *testing.T) {
	c, hosts := hostsAfterPowerCut(t, 1)
	bootHosts(t, c, hosts...)
	kit.EnableAuth(t, c)
	h := hosts[0]
	file := h.read(h.file)
	h.changeSpec()
	config := h.spec.Process(h.file, &manifest.Process{Program: h.process.Program, EndWithParent: true})
	config.StallTimeout = 2 * time.Second
	for endpoint, want := range map[string]error{kit.DeadURL(c): cluster.ErrUnreachable, h.server.ClientURL: cluster.ErrDenied} {
		client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: []string{endpoint}, Username: "root", Password: "outdated", LoginLater: true})
		require.NoError(t, err)
		t.Cleanup(func() { client.Close() })
		assert.ErrorIs(t, h.join(client, config), want)
	}
	h.assertUntouched(t, file)
}

// A frozen server looks like a busy one.
func TestServerThatRespondsTooLateIsNotRestarted(t *testing.T) {
	c, hosts := hostsAfterPowerCut(t, 1)
	h, restarts := hosts[0], 0
	run := func(_ context.Context, restart bool) error {
		if restart && h.server.Running() {
			restarts++
		}
		return h.server.Start("")
	}
	require.NoError(t, h.step(kit.NewClient(c), h.spec.ConfigFile(h.file, run, nil)))
	require.NoError(t, h.server.WaitServing(kit.Within(t, time.Minute)))
	h.server.Pause()
	defer h.server.Resume()
	h.changeSpec()
	require.NoError(t, h.step(kit.NewClient(c), h.spec.ConfigFile(h.file, run, nil)))
	assert.Zero(t, restarts)
}

func TestJoinWarnsOnceThatRunningVoterLacksChangedSpec(t *testing.T) {
	c, hosts := hostsAfterPowerCut(t, 1)
	h := hosts[0]
	bootHosts(t, c, h)
	bootHosts(t, c, h)
	assert.NotContains(t, h.warnings.String(), "requested settings")
	file := h.read(h.file)
	h.changeSpec()
	for _, skipSeal := range []bool{false, true} {
		h.warnings.Reset()
		config := h.config()
		config.SkipSeal = skipSeal
		require.NoError(t, h.join(kit.NewPatientClient(c), config))
		assert.Equal(t, 1, strings.Count(h.warnings.String(), "differs from the requested settings (quota-backend-bytes)"))
	}
	h.assertUntouched(t, file)
}
