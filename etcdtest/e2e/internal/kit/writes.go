package kit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// CheckWrites stops the writers and checks that all writes succeeded and are stored.
func CheckWrites(t *testing.T, w *etcdtest.Writers) etcdtest.WriteReport {
	t.Helper()
	report := RequireNoLostWrite(t, w)
	assert.Zero(t, report.Failed, "writes failed")
	assert.NotZero(t, report.Acknowledged)
	return report
}

// RequireNoLostWrite stops the writers and requires that the acknowledged writes are stored. Other writes may have failed.
func RequireNoLostWrite(t *testing.T, w *etcdtest.Writers) etcdtest.WriteReport {
	t.Helper()
	w.Stop()
	report, err := w.Check(Within(t, time.Minute))
	require.NoError(t, err)
	t.Logf("writes: %+v", report)
	return report
}
