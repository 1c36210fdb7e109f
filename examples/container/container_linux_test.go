package container

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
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
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// A containerHost shares the runtime with the other hosts, but has its own container, addresses and directories.
type containerHost struct {
	*etcdtest.Server // only reserves the addresses and the directory
	container
	t    *testing.T
	spec manifest.Spec
}

func newContainerHost(t *testing.T, etcd *etcdtest.Cluster, program, name string) *containerHost {
	dir := t.TempDir()
	h := &containerHost{t: t, Server: etcd.NewServer(name)}
	require.NoError(t, os.MkdirAll(h.Dir, 0o700))
	h.container = container{program, name, imageOf(olderRelease), filepath.Join(dir, "etcd.yaml"), []string{dir, h.Dir}}
	h.spec = manifest.Spec{DataDir: h.Dir, AdvertiseClientURLs: []string{h.ClientURL}, MetricsURLs: []string{h.MetricsURL}}
	t.Cleanup(func() { assert.NoError(t, h.stop(context.WithoutCancel(t.Context()))) })
	return h
}

func (h *containerHost) hooks() member.Config {
	config, err := h.config(h.t.Context(), h.spec)
	require.NoError(h.t, err)
	config.ReadWithin = 2 * time.Second // for a busy machine
	return config
}

// do runs a command of the runtime on the host's container, without the hooks.
func (h *containerHost) do(args ...string) string {
	out, err := h.ctl(h.t.Context(), append(args, h.name)...)
	require.NoError(h.t, err)
	return strings.TrimSpace(out)
}

// withLateLogs returns a wrapper of program that reads a log two seconds late, after further runs of a failing etcd.
func withLateLogs(t *testing.T, program string) string {
	wrapper := filepath.Join(t.TempDir(), program)
	require.NoError(t, os.WriteFile(wrapper, []byte("#!/bin/sh\n[ $1 != logs ] || sleep 2\nexec "+program+` "$@"`), 0o700))
	return wrapper
}

// With that variable, Podman leaves the monitor of the container in the caller's service.
func TestContainerRuntimeGetsVariablesOfCallerExceptInvocationID(t *testing.T) {
	t.Setenv("INVOCATION_ID", "0123")
	t.Setenv("XDG_RUNTIME_DIR", "/run/user/1000")
	out, err := container{program: "sh"}.ctl(t.Context(), "-c", `printf %s "$INVOCATION_ID$XDG_RUNTIME_DIR"`)
	require.NoError(t, err)
	assert.Equal(t, "/run/user/1000", out)
}

func TestClusterInContainersGetsNewImageAndKeepsKeyAfterWipe(t *testing.T) {
	withEachRuntime(t, func(t *testing.T, program string) {
		etcd := etcdtest.Start(t, 0)
		n1, n2, n3 := newContainerHost(t, etcd, program, "n1"), newContainerHost(t, etcd, program, "n2"), newContainerHost(t, etcd, program, "n3")
		client := cluster.NewClient(etcd.ClientFor(n1.Server, n2.Server, n3.Server), cluster.ClientConfig{})
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute)
		defer cancel()

		require.NoError(t, manual.FoundCluster(ctx, client, n1.Name, n1.PeerURL, n1.hooks()))
		before := n1.do("inspect", "--format={{.ID}}")
		require.NoError(t, n1.run(ctx, false))
		require.Equal(t, before, n1.do("inspect", "--format={{.ID}}"), "the container must keep running")
		writers := etcd.WritersTo(1, 100*time.Millisecond, n1.Server, n2.Server, n3.Server)
		n2.spec.Settings = map[string]string{"auth-token": "jwt,sign-method=HS256,priv-key=/missing.key"} // the hooks do not open this file
		n2.program = withLateLogs(t, program)
		err := fixture.Join(ctx, etcd.ClientFor(n1.Server), n2.Name, n2.PeerURL, n2.hooks())
		require.ErrorAs(t, err, new(*cluster.ExitError))
		assert.ErrorContains(t, err, "invalid auth options")
		n2.program, n2.spec.Settings = program, nil
		for _, h := range []*containerHost{n2, n3} {
			require.NoError(t, manual.JoinWithRetries(ctx, client, h.Name, h.PeerURL, h.hooks()))
		}

		for _, h := range []*containerHost{n1, n2, n3} {
			h.image = imageOf(fixture.Release)
			require.NoError(t, manual.ApplySpec(ctx, client, h.Name, h.PeerURL, h.hooks()))
			status, err := etcd.ClientFor(h.Server).Status(ctx, h.ClientURL)
			require.NoError(t, err)
			require.Equal(t, fixture.Release, status.Version)
		}

		// Only n1 and n2 have the key. If the wiped n2 could start, it would elect n3, and n1 would drop the key.
		n3.do("stop")
		require.EventuallyWithT(t, func(t *assert.CollectT) { // n3 may have been the leader
			_, err := etcd.ClientFor(n1.Server).Put(ctx, "key", "value")
			assert.NoError(t, err)
		}, time.Minute, time.Second)
		n1.do("kill")
		n2.do("kill")
		require.NoError(t, os.RemoveAll(filepath.Join(n2.Dir, "member")))
		n3.do("start")
		n2.do("start")
		require.Eventually(t, func() bool { return n2.exited(ctx) != nil }, 2*time.Minute, time.Second, "the wiped voter must not start")
		n1.do("start")
		read, err := etcd.ClientFor(n3.Server).Get(ctx, "key")
		require.NoError(t, err)
		writes.RequireStored(t, read, n3.Name)
		require.NoError(t, manual.JoinAtBoot(ctx, client, n2.Name, n2.PeerURL, n2.hooks()))

		require.NoError(t, manual.LeaveCluster(ctx, client, n3.Name, n3.hooks()))
		left, err := n3.ctl(ctx, "ps", "--all", "--format={{.Names}}")
		require.NoError(t, err)
		assert.ElementsMatch(t, []string{"n1", "n2"}, strings.Fields(left))
		report, err := writers.Check(ctx)
		require.NoError(t, err)
		assert.NotZero(t, report.Acknowledged)
		t.Log(report)
	})
}

// foundInContainer returns the only member of a new cluster, and a client of it.
func foundInContainer(t *testing.T, etcd *etcdtest.Cluster, program string) (*containerHost, cluster.Client) {
	h := newContainerHost(t, etcd, program, "n1")
	client := cluster.NewClient(etcd.ClientFor(h.Server), cluster.ClientConfig{})
	t.Cleanup(client.Close)
	require.NoError(t, manual.FoundCluster(fiveMinutes(t), client, h.Name, h.PeerURL, h.hooks()))
	return h, client
}

func fiveMinutes(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func TestContainerBecomesVoterOnlyIfItsDataAndLogAreMounted(t *testing.T) {
	withEachRuntime(t, func(t *testing.T, program string) {
		etcd := etcdtest.Start(t, 0)
		_, client := foundInContainer(t, etcd, program)
		h := newContainerHost(t, etcd, program, "n2")
		join := func() error { return manual.JoinAtBoot(fiveMinutes(t), client, h.Name, h.PeerURL, h.hooks()) }
		const disk = "/opt/disk" // isolate.sh discards the changes in /opt
		require.NoError(t, os.Mkdir(disk, 0o700))
		require.NoError(t, os.Mkdir(imageVolume, 0o700))

		h.spec.WALDir = disk + "/wal"
		require.ErrorContains(t, join(), "read-only file system")
		require.NoError(t, os.RemoveAll(filepath.Join(h.Dir, "member")))

		h.spec.WALDir, h.spec.DataDir = "", imageVolume
		require.ErrorContains(t, join(), "the host lacks the learner's data")
		state, err := cluster.Look(t.Context(), client)
		require.NoError(t, err)
		require.Len(t, state.Voters(), 1)

		h.do("stop")
		h.dirs, h.spec.WALDir = append(h.dirs, disk, imageVolume), disk+"/wal"
		require.NoError(t, join())
	})
}

// After an interrupted stop, Podman's rm alone would leave etcd running.
func TestRestartReplacesContainerOfHungEtcdAfterInterruptedStop(t *testing.T) {
	withEachRuntime(t, func(t *testing.T, program string) {
		h, client := foundInContainer(t, etcdtest.Start(t, 0), program)
		pid, err := strconv.Atoi(h.do("inspect", "--format={{.State.Pid}}"))
		require.NoError(t, err)
		require.Greater(t, pid, 1)
		config := h.hooks()
		stop := config.Stop
		config.AcceptNoMargin = true
		config.Stop = func(ctx context.Context) error {
			assert.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
			short, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			assert.Error(t, h.stop(short))
			return stop(ctx)
		}
		require.NoError(t, manual.ApplySpec(fiveMinutes(t), client, h.Name, h.PeerURL, config))
		assert.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH)
	})
}
