package main

import (
	"context"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/version"
)

// linkProgram creates ./join in a new working directory. The link leads to the test binary, which saves a build.
func linkProgram(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	require.NoError(t, os.Symlink(self, "join"))
}

// runProgram joins node with an etcd of this release, and returns the program's output.
func runProgram(t *testing.T, etcd *etcdtest.Cluster, node *etcdtest.Server, release string) (string, error) {
	out, err := exec.CommandContext(t.Context(), "./join", "-endpoints", etcd.Endpoints()[0], "-etcd", etcdtest.Binary(t, release),
		"-name", node.Name, "-peer-url", node.PeerURL, "-client-url", node.ClientURL).CombinedOutput()
	return string(out), err
}

// The test needs Linux to stop a server that another manifest.Process has started.
func TestProgramJoinsChildProcessAndCanBeRepeated(t *testing.T) {
	etcd := etcdtest.Start(t, 1)
	node := etcd.NewServer("node-2")
	linkProgram(t)
	hooks := manifest.Spec{DataDir: "node-2.etcd"}.Process("node-2.yaml", &manifest.Process{StopWithin: time.Second})
	t.Cleanup(func() { assert.NoError(t, hooks.Stop(context.WithoutCancel(t.Context()))) })

	for range 2 {
		out, err := runProgram(t, etcd, node, fixture.Release)
		require.NoError(t, err, out)
	}
	fixture.AssertOnlyVoters(t, etcd, 2)
}

func TestProgramGetsErrorOfVersionGuardFromEtcd33(t *testing.T) {
	level.Need(t, level.Large)
	etcd := etcdtest.Start(t, 1, etcdtest.WithVersion("3.3.27"))
	node := etcd.NewServer("node-2")
	for _, installed := range []string{"3.3.27", fixture.Release} {
		linkProgram(t)
		out, err := runProgram(t, etcd, node, installed)
		assert.Error(t, err, installed)
		assert.Contains(t, out, version.ErrLearnerUnsupported.Error(), installed)
	}
}
