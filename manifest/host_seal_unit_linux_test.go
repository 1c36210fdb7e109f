package manifest

import (
	"path/filepath"
	"testing"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const unsealedVariables = "Environment=ETCD_INITIAL_ADVERTISE_PEER_URLS=" + sealedURL + " ETCD_NAME=cp-2 ETCD_INITIAL_CLUSTER=" + twoMembers + "\n"

// sealUnit seals the unit of a running voter, like a new process.
func sealUnit(t *testing.T, unit string, fake *systemctl) error {
	t.Helper()
	withData(t, Spec{DataDir: filepath.Dir(unit) + "/data"})
	config, err := ExistingUnit(t.Context(), unit, fake.run)
	require.NoError(t, err)
	return config.HostFile.Seal(t.Context(), cluster.Member{ID: voter.MemberID, PeerURLs: []string{sealedURL}}, hostfile.KeepRunning)
}

func TestUnitWithMissingEnvironmentFileIsSealedWithoutRestart(t *testing.T) {
	unit, fake := unitWithFiles(t, map[string]string{"sample.service": packagedUnit + unsealedVariables}), &systemctl{}
	require.NoError(t, sealUnit(t, unit, fake))
	now, err := editedUnit{unit}.load()
	require.NoError(t, err)
	assert.True(t, now.isSealed())
	assert.Equal(t, []string{"systemctl daemon-reload"}, fake.calls)
	assert.Equal(t, fileMode, mode(t, filepath.Dir(unit)+"/sample"))
}

func TestUnitWithMissingEnvironmentDirectoryIsReportedAsUnsealed(t *testing.T) {
	unit := unitWithFiles(t, map[string]string{"sample.service": packagedUnit + unsealedVariables + "EnvironmentFile=-DIR/missing/env\n"})
	require.ErrorContains(t, sealUnit(t, unit, &systemctl{}), "missing/env is not sealed")
}
