package main

// This file shows how to test an installer that uses ready-made hooks. The hooks check the Spec and write their
// files as on a real host. An embedded etcd replaces the server that systemd or the kubelet would start. It
// ignores those files, so check your settings by reading them.

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	_ "github.com/etcdjoin/etcdjoin/etcdtest/embedded" // runs etcd inside the test process
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// install stands for your installer. It takes the config as an argument, so that a test can adapt the hooks.
func install(ctx context.Context, endpoints []string, name, peerURL string, config member.Config) (member.Result, error) {
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: endpoints})
	if err != nil {
		return member.Result{}, err
	}
	defer client.Close()
	return etcdjoin.Join(ctx, client, name, peerURL, config)
}

func TestInstallerWithSystemdJoinsAndCanBeRepeated(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.Start(t, 1)
	node := etcd.NewServer("node-2")
	dir := t.TempDir()
	spec := specFor(t, etcd, node)
	spec.Unit.EnvironmentFile = filepath.Join(dir, "etcd.env")
	unitFile := filepath.Join(dir, "etcd-under-test.service") // the name must differ from this machine's units
	skipSystemctl := func(context.Context, string, ...string) error { return nil }
	config := spec.Systemd(unitFile, skipSystemctl)

	installTwice(t, etcd, node, withTestServer(config, node))
	checkFileContains(t, spec.Unit.EnvironmentFile, node.PeerURL)
}

func TestInstallerWithStaticPodJoinsAndCanBeRepeated(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.Start(t, 1)
	node := etcd.NewServer("node-2")
	spec := specFor(t, etcd, node)
	spec.Pod.Image = "etcd:" + spec.Version.String()
	podFile := filepath.Join(t.TempDir(), "etcd.yaml")
	config := spec.StaticPod(podFile)
	config.SkipSeal = true // sealing would wait for a kubelet to restart the pod

	installTwice(t, etcd, node, withTestServer(config, node))
	checkFileContains(t, podFile, node.PeerURL)
}

// specFor returns a Spec that describes the test's server. Set these fields in your installer's Spec.
func specFor(t *testing.T, etcd *etcdtest.Cluster, node *etcdtest.Server) manifest.Spec {
	t.Helper()
	status, err := etcd.Client().Status(t.Context(), etcd.Endpoints()[0])
	if err != nil {
		t.Fatal(err)
	}
	return manifest.Spec{
		Version:             version.MustParse(status.Version),
		DataDir:             node.Dir, // with another directory, a second Join reports lost data
		AdvertiseClientURLs: []string{node.ClientURL},
		MetricsURLs:         []string{node.MetricsURL},
	}
}

// withTestServer returns a config whose hooks also start and stop node.
func withTestServer(config member.Config, node *etcdtest.Server) member.Config {
	start, stop := config.Start, config.Stop
	config.Start = func(ctx context.Context, s member.StartSpec) error {
		if err := start(ctx, s); err != nil {
			return err
		}
		return node.Start(s.InitialCluster)
	}
	config.Stop = func(ctx context.Context) error {
		node.Stop()
		return stop(ctx)
	}
	config.Exited = nil // it would run systemctl, or read this machine's pod logs
	return config
}

// installTwice checks that the first run adds a voter, and that the second run leaves the member list unchanged.
func installTwice(t *testing.T, etcd *etcdtest.Cluster, node *etcdtest.Server, config member.Config) {
	t.Helper()
	for i, wantChanged := range []bool{true, false} {
		result, err := install(t.Context(), etcd.Endpoints(), node.Name, node.PeerURL, config)
		if err != nil {
			t.Fatalf("run %d: %v", i+1, err)
		}
		if result.Voters != 2 || result.Changed != wantChanged {
			t.Fatalf("run %d: got %+v, want 2 voters and Changed=%t", i+1, result, wantChanged)
		}
	}
}

func checkFileContains(t *testing.T, path, want string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(text), want) {
		t.Errorf("%s lacks %q:\n%s", path, want, text)
	}
}
