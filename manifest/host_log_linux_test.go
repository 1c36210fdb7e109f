package manifest

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// loseOldestSegment leaves a log that begins at index 100, and has no snapshot.
func (v *coveredVoter) loseOldestSegment() (undo func()) {
	oldest := filepath.Join(v.spec.DataDir, someWAL)
	later := filepath.Join(filepath.Dir(oldest), "0000000000000001-0000000000000064.wal")
	require.NoError(v.t, os.Rename(oldest, later))
	return func() { require.NoError(v.t, os.Rename(later, oldest)) }
}

func (v *coveredVoter) checkRestart(runs bool) error {
	restart := hostfile.With(v.t.Context(), func(c *hostfile.Call) { c.InRestart = true })
	return v.config.HostFile.CheckRestart(restart, hostfile.StartSpec(v.start), runs)
}

func TestRestartRefusesIncompleteLogOnlyIfServerRuns(t *testing.T) {
	for kind := range renderedHosts {
		v := newCoveredVoter(t, kind, ".")
		v.writeCurrentData()
		undo := v.loseOldestSegment()
		err := v.checkRestart(true)
		require.ErrorIs(t, err, member.ErrDataDamaged, kind)
		assert.Equal(t, member.ReasonOf(member.ErrDataDamaged), member.ReasonOf(err), kind)
		require.ErrorContains(t, err, "lacks the file with the entries before index 100", kind)
		require.NoError(t, v.checkRestart(false), kind)
		undo()
		require.NoError(t, v.checkRestart(true), kind)
	}
}

func TestRestartReadsCompleteLogAgainAfterOneMinuteOrAfterStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newCoveredVoter(t, "config file", ".")
		v.writeCurrentData()
		for _, expire := range []func(){
			func() { time.Sleep(logCountsFor) },
			func() { require.NoError(t, v.config.Start(t.Context(), v.start)) },
		} {
			require.NoError(t, v.checkRestart(true))
			undo := v.loseOldestSegment()
			require.NoError(t, v.checkRestart(true))
			expire()
			require.ErrorIs(t, v.checkRestart(true), member.ErrDataDamaged)
			undo()
		}
	})
}
