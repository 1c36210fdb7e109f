package manifest

import (
	"errors"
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

// A failed daemon-reload leaves the same files as a crash before it.
func TestSealInterruptedBeforeReloadIsReloadedOnceByNextCall(t *testing.T) {
	unit := unitWithFiles(t, map[string]string{"sample.service": "[Service]\nExecStart=DIR/etcd --data-dir=DIR/data\n" + unsealedVariables})
	broken, fake := &systemctl{err: errors.New("no bus")}, &systemctl{}
	require.ErrorIs(t, sealUnit(t, unit, broken), broken.err)
	now, err := editedUnit{unit}.load()
	require.NoError(t, err)
	require.True(t, now.isSealed(), "the file is sealed, but systemd still has the old unit")

	for _, want := range [][]string{{"systemctl daemon-reload"}, nil} {
		require.NoError(t, sealUnit(t, unit, fake))
		assert.Equal(t, want, fake.takeCalls())
		assert.NoFileExists(t, hiddenName(unit, "reload"))
	}
}
