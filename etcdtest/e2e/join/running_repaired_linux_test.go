package join_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

func TestBootAfterPowerCutKeepsSettingsAndWarnsOfChangedSpec(t *testing.T) {
	c, hosts := hostsAfterPowerCut(t, 2)
	bootHosts(t, c, hosts...)
	for _, h := range hosts {
		h.stop()
		h.changeSpec()
	}
	bootHosts(t, c, hosts...)
	assert.NotContains(t, hosts[0].read(hosts[0].file), changedQuota)
	assert.Contains(t, hosts[0].warnings.String(), "until you call Restart")
	assert.NotContains(t, hosts[0].warnings.String(), "stop etcd")
}

// The voters have never served with their files, so a join applies the Spec after their stop.
func TestCorrectedCAFileRestoresQuorumOfStoppedVoters(t *testing.T) {
	c, hosts := hostsAfterPowerCut(t, 3, etcdtest.WithTLS())
	client, peer := c.Files()
	for _, h := range hosts {
		h.spec.PeerTLS.TrustedCAFile = client.CA
		require.NoError(t, h.step(kit.NewClient(c), h.config()))
		h.awaitLog("serving metrics")
		h.spec.PeerTLS.TrustedCAFile = peer.CA
	}
	for _, h := range hosts {
		h.stop()
	}
	bootHosts(t, c, hosts...)
}

func TestCorrectedSpecStartsServerThatExited(t *testing.T) {
	c, hosts := hostsAfterPowerCut(t, 1, etcdtest.WithTLS())
	h, right := hosts[0], hosts[0].spec.PeerTLS
	h.spec.PeerTLS.KeyFile += ".missing"
	err := h.join(kit.NewClient(c), h.config())
	require.ErrorAs(t, err, new(*cluster.ExitError))
	assert.ErrorContains(t, err, "Membership not changed")
	h.spec.PeerTLS = right
	bootHosts(t, c, h)
}

func TestRestartCorrectsClientPortOfVoterInReadableCluster(t *testing.T) {
	c, hosts := hostsAfterPowerCut(t, 3)
	bootHosts(t, c, hosts[1:]...)
	h := hosts[0]
	h.spec.ListenClientURLs = []string{kit.DeadURL(c)}
	require.NoError(t, h.step(kit.NewClient(c), h.config()))
	h.awaitLog("ready to serve client requests")
	h.spec.ListenClientURLs = nil
	_, err := h.joiner(kit.NewClient(c), h.config()).Restart(kit.Within(t, time.Minute), h.peerURL)
	require.NoError(t, err)
	kit.RequireWritableWith(t, c.ClientFor(h.server))
}

// A new token needs a quorum, so the Step cannot read the cluster.
func TestExpiredTokenLeavesVoterWithoutQuorumRunning(t *testing.T) {
	c, hosts := hostsAfterPowerCut(t, 2)
	bootHosts(t, c, hosts...)
	kit.EnableAuth(t, c)
	h := hosts[0]
	h.awaitLog("enabled authentication")
	require.NoError(t, os.Truncate(h.process.Log, 0))
	hosts[1].stop()
	h.awaitLog("became pre-candidate")
	file := h.read(h.file)
	h.changeSpec()
	require.NoError(t, h.step(callerWith(t, clientv3.Config{Endpoints: c.Endpoints(), Token: "expired.1"}, cluster.ClientConfig{}), h.config()))
	h.assertUntouched(t, file)
}

func TestUpdateAddressRestartsRunningVoterWithoutQuorumOrMetrics(t *testing.T) {
	c, hosts := hostsAfterPowerCut(t, 3)
	h := hosts[0]
	h.spec.MetricsURLs, h.spec.Without = nil, append(h.spec.Without, "listen-metrics-urls")
	require.NoError(t, h.step(kit.NewClient(c), h.config()))
	h.awaitLog("serving peer traffic")
	h.peerURL = c.NewServer("moved").PeerURL
	config := h.config()
	config.UpdateAddress = true
	require.NoError(t, h.step(kit.NewClient(c), config))
	assert.Contains(t, h.read(h.file), h.peerURL)
}
