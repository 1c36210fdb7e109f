package supervisord

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
	"github.com/etcdjoin/etcdjoin/examples/internal/manual"
	"github.com/etcdjoin/etcdjoin/examples/internal/writes"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// supervisordSettings keeps all files of a supervisord beside its configuration.
const supervisordSettings = `[supervisord]
nodaemon=true
logfile=%(here)s/supervisord.log
pidfile=%(here)s/supervisord.pid
childlogdir=%(here)s
[unix_http_server]
file=%(here)s/sock
[supervisorctl]
serverurl=unix://%(here)s/sock
[rpcinterface:supervisor]
supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface
`

// A supervisedHost has a supervisord of its own, with the program section of docs/hosts.md.
type supervisedHost struct {
	*etcdtest.Server // only reserves the addresses and the directory
	supervisord
	t      *testing.T
	spec   manifest.Spec
	path   string // etcd's config file
	daemon *exec.Cmd
}

func newSupervisedHost(t *testing.T, etcd *etcdtest.Cluster, name string) *supervisedHost {
	dir := t.TempDir()
	h := &supervisedHost{t: t, Server: etcd.NewServer(name), path: filepath.Join(dir, "etcd.yaml")}
	h.conf = filepath.Join(dir, "supervisord.conf")
	h.spec = manifest.Spec{
		Version: version.MustParse(fixture.Release), DataDir: h.Dir,
		AdvertiseClientURLs: []string{h.ClientURL}, MetricsURLs: []string{h.MetricsURL},
	}
	section := regexp.MustCompile(`(?s)\[program:etcd\].*?\n\x60`).FindString(fixture.FromRepository(t, "docs/hosts.md"))
	require.NotEmpty(t, section)
	section = strings.NewReplacer(
		"/usr/local/bin/etcd", "setpriv --pdeathsig KILL "+etcdtest.Binary(t, fixture.Release), // etcd then dies with supervisord
		"/etc/etcd.conf.yaml", h.path, "/var/log", dir, "`", "",
	).Replace(section)
	require.NoError(t, os.WriteFile(h.conf, []byte(supervisordSettings+section), 0o600))
	h.boot()
	t.Cleanup(h.powerCut)
	h.awaitState("^etcd ") // etcd exits, because its file is missing
	return h
}

// boot starts supervisord, which starts etcd without the library.
func (h *supervisedHost) boot() {
	h.daemon = exec.Command("supervisord", "-c", h.conf)
	h.daemon.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.NoError(h.t, h.daemon.Start(), "this test needs Debian's package supervisor")
}

func (h *supervisedHost) powerCut() {
	_ = h.daemon.Process.Kill()
	_ = h.daemon.Wait()
}

func (h *supervisedHost) awaitState(pattern string) {
	require.EventuallyWithT(h.t, func(t *assert.CollectT) {
		status, _ := h.ctl(h.t.Context(), "status", "etcd")
		assert.Regexp(t, pattern, status)
	}, 2*time.Minute, time.Second)
}

// store writes etcd's flags where supervisord's command reads them.
func (h *supervisedHost) store(state, initialCluster string) error {
	const flags = "{name: %s, data-dir: %q, listen-peer-urls: %[3]q, initial-advertise-peer-urls: %[3]q, " +
		"listen-client-urls: %[4]q, advertise-client-urls: %[4]q, initial-cluster-state: %s, initial-cluster: %q}"
	return os.WriteFile(h.path, fmt.Appendf(nil, flags, h.Name, h.Dir, h.PeerURL, h.ClientURL, state, initialCluster), 0o600)
}

// ownHooks returns hooks that store the value which they receive, so only withSeal can seal the file.
func (h *supervisedHost) ownHooks() member.Config {
	store := func(initialCluster string) error { return h.store("existing", initialCluster) }
	start := func(ctx context.Context, s member.StartSpec) error {
		if err := store(s.InitialCluster); err != nil {
			return err
		}
		return h.run(ctx, !s.Restart)
	}
	stop := func(ctx context.Context, _ member.StartSpec) error { return h.stop(ctx) }
	config := manual.WithSeal(manual.OwnConfig(h.spec.Version, h.Dir, start, stop, h.exited), store)
	config.Logger = nil
	return config
}

// Only n1 and n2 have the key. If the wiped n2 could start, it would elect n3, and n1 would drop the key.
func TestWipedVoterUnderSupervisordStaysDownAndKeyIsKept(t *testing.T) {
	level.Need(t, level.All)
	for name, tc := range map[string]struct{ ownHooks, restart bool }{
		"ConfigFile, Restart":               {restart: true},
		"ConfigFile, Join of stopped voter": {},
		"own hooks, Restart":                {ownHooks: true, restart: true},
		"own hooks, Join of stopped voter":  {ownHooks: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			etcd := etcdtest.Start(t, 0)
			n1, n2, n3 := newSupervisedHost(t, etcd, "n1"), newSupervisedHost(t, etcd, "n2"), newSupervisedHost(t, etcd, "n3")
			client := cluster.NewClient(etcd.ClientFor(n1.Server, n2.Server, n3.Server), cluster.ClientConfig{})
			defer client.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
			defer cancel()
			configOf := func(h *supervisedHost) member.Config {
				config := h.config(h.spec, h.path)
				if tc.ownHooks {
					config = h.ownHooks()
				}
				config.ReadWithin = 2 * time.Second // for a busy machine
				return config
			}

			if tc.ownHooks {
				require.NoError(t, n1.store("new", "n1="+n1.PeerURL))
				require.NoError(t, n1.run(ctx, true))
				require.NoError(t, n1.store("existing", "n1="+n1.PeerURL))
			} else {
				require.NoError(t, manual.FoundCluster(ctx, client, n1.Name, n1.PeerURL, configOf(n1)))
			}
			for _, h := range []*supervisedHost{n2, n3} {
				require.NoError(t, manual.JoinWithRetries(ctx, client, h.Name, h.PeerURL, configOf(h)))
				file, err := os.ReadFile(h.path)
				require.NoError(t, err)
				assert.NotContains(t, string(file), n1.PeerURL, "the join must seal the file")
			}
			if tc.restart {
				require.NoError(t, manual.ApplySpec(ctx, client, n2.Name, n2.PeerURL, configOf(n2)))
			} else {
				require.NoError(t, n2.stop(ctx))
				require.NoError(t, manual.JoinWithRetries(ctx, client, n2.Name, n2.PeerURL, configOf(n2)))
			}

			require.NoError(t, n3.stop(ctx))
			n3.powerCut()
			_, err := etcd.ClientFor(n1.Server).Put(ctx, "key", "value")
			require.NoError(t, err)
			n1.powerCut()
			n2.powerCut()
			require.NoError(t, os.RemoveAll(n2.Dir))
			for _, h := range []*supervisedHost{n3, n2, n1} {
				h.boot()
				h.awaitState("RUNNING|FATAL") // an etcd that runs has had five seconds for an election
			}
			read, err := etcd.ClientFor(n3.Server).Get(ctx, "key")
			require.NoError(t, err)
			writes.RequireStored(t, read, n3.Name)
			assert.ErrorContains(t, n2.exited(ctx), "cannot fetch cluster info from peer urls")
		})
	}
}

func TestJoinUnderSupervisordShowsBadSettingAndSucceedsAfterItsCorrection(t *testing.T) {
	level.Need(t, level.All)
	etcd := etcdtest.Start(t, 1, etcdtest.WithVersion(fixture.Release))
	h := newSupervisedHost(t, etcd, "n2")
	bad := h.spec
	bad.Settings = map[string]string{"auth-token": "jwt,sign-method=HS256,priv-key=/missing.key"} // the hooks do not open this file
	err := fixture.Join(t.Context(), etcd.Client(), h.Name, h.PeerURL, h.config(bad, h.path))
	require.ErrorAs(t, err, new(*cluster.ExitError))
	assert.ErrorContains(t, err, "invalid auth options")
	fixture.AssertOnlyVoters(t, etcd, 1)

	config := h.config(h.spec, h.path)
	config.ReadWithin = 2 * time.Second // for a busy machine
	for range 2 {
		require.NoError(t, fixture.Join(t.Context(), etcd.Client(), h.Name, h.PeerURL, config))
		fixture.AssertOnlyVoters(t, etcd, 2)
		require.NoError(t, config.Stop(t.Context()))
		h.awaitState("STOPPED")
	}
}
