package main

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

func TestNewNameRenamesFounderOnlyIfItIsStopped(t *testing.T) {
	asUnitAndPod(t, func(t *testing.T, newHost func(string) *supervisedHost) {
		h := newHost("alpha")
		h.succeeds("init", h.Name, h.PeerURL)
		assertUndisturbed := h.watch()
		assert.Regexp(t, `(?s)runs as "alpha".*\(alpha, .* is serving`, h.succeeds("init", "aplha", h.PeerURL))
		_, output := h.run("join", "aplha", h.PeerURL, "--endpoints", h.cluster.NewServer("down").ClientURL, "--timeout=5s")
		assert.Contains(t, output, `runs as "alpha"`)
		assertUndisturbed()

		h.stop()
		assert.Regexp(t, `\(omega, .* is serving`, h.succeeds("init", "omega", h.PeerURL))
		h.awaitName("omega")
		h.stop()
		h.succeeds("join", "psi", h.PeerURL)
		h.awaitName("psi")
	})
}

// Another program has written the founder's file, like kubeadm or Ansible.
func TestInitKeepsRunningFounderWithHandWrittenFile(t *testing.T) {
	asUnitAndPod(t, func(t *testing.T, newHost func(string) *supervisedHost) {
		h := newHost("alpha")
		h.foundByHand()
		assertUndisturbed := h.watch()
		for _, name := range []string{"aplha", "alpha"} {
			code, output := h.run("init", name, h.PeerURL)
			assert.Equal(t, h.isPod, strings.Contains(output, "is not sealed"))
			assert.Equal(t, h.isPod, code != 0)
		}
		assertUndisturbed()
	})
}

// The pod is down, as after a power cut. A kubelet that has not reached its API server starts no changed pod.
func TestInitKeepsHandWrittenPodOfFounderThatIsDown(t *testing.T) {
	dir := installCommand(t)
	h := newSupervisedHost(t, etcdtest.Start(t, 0), dir, "alpha", true)
	h.foundByHand()
	h.kubelet.Lock()
	defer h.kubelet.Unlock()
	require.NoError(t, h.pod.Stop(context.Background()))
	file := readFile(t, h.file)
	_, output := h.run("init", h.Name, h.PeerURL, "--timeout=5s")
	assert.Contains(t, output, "does not serve clients")
	assert.Equal(t, file, readFile(t, h.file))
}

// An operator who reads that the data belongs to another cluster may delete it.
func TestInitOnJoinedVoterDoesNotCallItsDataForeign(t *testing.T) {
	dir, c := installCommand(t), etcdtest.Start(t, 0)
	first, h := newSupervisedHost(t, c, dir, "alpha", false), newSupervisedHost(t, c, dir, "beta", false)
	first.succeeds("init", first.Name, first.PeerURL)
	h.succeeds("join", h.Name, h.PeerURL, "--endpoints", first.ClientURL, "--read-within=2s")
	assertUndisturbed := h.watch()
	code, output := h.run("init", h.Name, h.PeerURL, "--endpoints", first.ClientURL)
	assertUndisturbed()
	assert.Equal(t, 1, code)
	assert.Regexp(t, "Next:.*join", output)
	assert.NotRegexp(t, "(another|other|foreign) cluster", output)
}

// A package has started a cluster of one under the host's name, and the user keeps its peer URL.
func TestInitNamesUnusedClusterThatPackageHasStarted(t *testing.T) {
	h := newSupervisedHost(t, etcdtest.Start(t, 0), installCommand(t), "hostname", false)
	h.foundByHand()
	h.succeeds("init", "dev", h.PeerURL, "--rejoin")
	h.awaitName("dev")
}
