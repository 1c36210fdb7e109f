package manifest

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

const ownVariables = "Environment=ETCD_INITIAL_ADVERTISE_PEER_URLS=" + sealedURL + " ETCD_NAME=cp-2\n"

var unitsWithDiscovery = map[string]map[string]string{
	"environment file": {"sample.service": packagedUnit + ownVariables, "sample": "ETCD_DISCOVERY_SRV=example.test\n"},
	"unit":             {"sample.service": packagedUnit + ownVariables + "Environment=ETCD_DISCOVERY_SRV=example.test\n"},
	"both": {
		"sample.service": packagedUnit + ownVariables + "Environment=ETCD_DISCOVERY_SRV=old.test\n", "sample": "ETCD_DISCOVERY_SRV=example.test\n",
	},
	"flag": {"sample.service": "[Service]\nExecStart=DIR/etcd --discovery-srv example.test --data-dir=DIR/data\n" + ownVariables},
	"config file": {
		"sample.service": "[Service]\nExecStart=DIR/etcd --config-file=DIR/etcd.yaml\n",
		"etcd.yaml":      "name: cp-2\ndata-dir: DIR/data\ndiscovery-srv: example.test\ninitial-advertise-peer-urls: " + sealedURL + "\n",
	},
}

func settingsOfUnit(t *testing.T, unit string) hostSettings {
	now, err := editedUnit{unit}.load()
	require.NoError(t, err)
	return now
}

func TestSealAndStartOfVoterTurnOffDiscovery(t *testing.T) {
	for name, files := range unitsWithDiscovery {
		t.Run(name, func(t *testing.T) {
			running := unitWithFiles(t, files)
			require.NoError(t, sealUnit(t, running, &systemctl{}))

			stopped := unitWithFiles(t, files)
			withData(t, Spec{DataDir: filepath.Join(filepath.Dir(stopped), "data")})
			config, err := ExistingUnit(t.Context(), stopped, (&systemctl{}).run)
			require.NoError(t, err)
			_, _, err = startByJoin(t, config, startOf(twoMembers))
			require.NoError(t, err)

			for _, unit := range []string{running, stopped} {
				now := settingsOfUnit(t, unit)
				assert.True(t, now.isSealed())
				assert.Empty(t, now.spec.get("discovery-srv"))
			}
		})
	}
}

// etcd would exit on an initial cluster beside these settings.
func TestUnitStaysUnsealedIfItsDiscoveryCannotBeTurnedOff(t *testing.T) {
	for variables, refusal := range map[string]string{
		"DAEMON_ARGS=--discovery-srv=example.test\n":                           "cannot be changed there",
		"ETCD_DISCOVERY_ENDPOINTS=example.test:2379\nETCD_DISCOVERY_TOKEN=a\n": "only one bootstrap method",
	} {
		unit := unitWithFiles(t, map[string]string{"sample.service": packagedUnit + ownVariables, "sample": variables})
		assert.ErrorContains(t, sealUnit(t, unit, &systemctl{}), refusal)
		assert.Equal(t, variables, read(t, filepath.Join(filepath.Dir(unit), "sample")))
	}
}

// A later Restart moves the listen URLs only if the file still has the former peer URL.
func TestUnitWithOtherPeerURLKeepsItAndIsSealedOnlyForTheMemberInItsData(t *testing.T) {
	unit := unitWithFiles(t, map[string]string{"sample.service": packagedUnit + unsealedVariables})
	withData(t, Spec{DataDir: filepath.Join(filepath.Dir(unit), "data")})
	config, err := ExistingUnit(t.Context(), unit, (&systemctl{}).run)
	require.NoError(t, err)
	seal := func(id cluster.ID) error {
		return config.HostFile.Seal(t.Context(), cluster.Member{ID: id, PeerURLs: []string{"http://10.0.0.99:2380"}}, hostfile.KeepRunning)
	}
	require.ErrorContains(t, seal(voter.MemberID+1), "lacks the data of")
	require.False(t, settingsOfUnit(t, unit).isSealed())

	require.NoError(t, seal(voter.MemberID))
	now := settingsOfUnit(t, unit)
	assert.True(t, now.isSealed())
	assert.Equal(t, []string{sealedURL}, now.own().PeerURLs)
}
