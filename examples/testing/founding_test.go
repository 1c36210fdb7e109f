package main

// This file shows how to test the whole life of a cluster through an installer with ready-made hooks: it founds the
// cluster, joins a second host, and leaves again. It needs no other file, so you can copy it.

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	etcdversion "go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	_ "github.com/etcdjoin/etcdjoin/etcdtest/embedded" // runs etcd inside the test process
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// runInstaller stands for your installer. It takes the config as an argument, so that a test can adapt the hooks.
func runInstaller(ctx context.Context, verb string, endpoints []string, name, peerURL string, config member.Config) error {
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: endpoints})
	if err != nil {
		return err
	}
	defer client.Close()
	joiner, err := learner.NewJoiner(client, name, config)
	if err != nil {
		return err
	}
	switch verb {
	case "found":
		_, err = manifest.Founding{Name: name, PeerURLs: []string{peerURL}, Known: client}.Ensure(ctx, config)
	case "join":
		_, err = joiner.Join(ctx, peerURL)
	case "leave":
		err = joiner.Leave(ctx)
	}
	return err
}

func TestInstallerFoundsJoinsAndLeaves(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	etcd := etcdtest.Start(t, 0) // provides ports and directories, and starts no server
	first, second := newTestHost(t, etcd, "node-1"), newTestHost(t, etcd, "node-2")
	for _, step := range []struct {
		host    testHost
		verb    string
		err     error
		members int
	}{
		{first, "found", nil, 1},
		{second, "found", manifest.ErrClusterExists, 1},
		{second, "join", nil, 2},
		{second, "leave", nil, 1},
	} {
		h := step.host
		err := runInstaller(ctx, step.verb, []string{first.ClientURL, second.ClientURL}, h.Name, h.PeerURL, h.config)
		if !errors.Is(err, step.err) {
			t.Fatalf("%s on %s: got %v, want %v", step.verb, h.Name, err, step.err)
		}
		list, err := etcd.ClientFor(first.Server).MemberList(ctx)
		if err != nil || len(list.Members) != step.members {
			t.Fatalf("after %s on %s: got %v, %v, want %d members", step.verb, h.Name, list, err, step.members)
		}
	}
}

// A testHost has the ready-made hooks for systemd, which write their files to a temporary directory.
// An embedded etcd replaces the server that systemd would start.
type testHost struct {
	*etcdtest.Server
	config member.Config
}

func newTestHost(t *testing.T, etcd *etcdtest.Cluster, name string) testHost {
	dir := t.TempDir()
	envFile := filepath.Join(dir, "etcd.env")
	// Server.Start always joins. A founder needs the state "new" and the random token from its file.
	node := etcd.NewServer(name, etcdtest.WithConfig(func(c *embed.Config) {
		text, unreadable := os.ReadFile(envFile)
		file, faulty := manifest.Read(manifest.Environment, envFile, text)
		if err := errors.Join(unreadable, faulty); err != nil {
			t.Error(err)
		}
		c.ClusterState, c.InitialClusterToken = file.Spec.InitialClusterState, file.Spec.Settings["initial-cluster-token"]
	}))
	spec := manifest.Spec{ // set these fields in your installer's Spec
		Version:             version.MustParse(etcdversion.Version), // the release of the embedded etcd
		DataDir:             node.Dir,
		AdvertiseClientURLs: []string{node.ClientURL},
		MetricsURLs:         []string{node.MetricsURL},
		Unit:                manifest.Unit{EnvironmentFile: envFile},
	}
	skipSystemctl := func(context.Context, string, ...string) error { return nil }
	hooks := spec.Systemd(filepath.Join(dir, "etcd-under-test.service"), skipSystemctl) // the name must differ from this machine's units
	config := hooks
	config.Start = func(ctx context.Context, s member.StartSpec) error {
		if err := hooks.Start(ctx, s); err != nil {
			return err
		}
		return node.Start(s.InitialCluster)
	}
	config.Stop = func(ctx context.Context) error {
		node.Stop()
		return hooks.Stop(ctx)
	}
	config.Exited = nil                 // it would run systemctl
	config.ReadWithin = 2 * time.Second // for a busy machine
	return testHost{node, config}
}
