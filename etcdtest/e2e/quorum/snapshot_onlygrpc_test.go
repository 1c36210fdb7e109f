package quorum_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

// The database is too large for a hash. In about half of the joins, the snapshot has the entry with the learner's name.
// Its client port then opens only after 15 s, because of the long election timeout.
func TestJoinFromLargeSnapshotDoesNotWarnOfKeysIfClientPortsServeOnlyGRPC(t *testing.T) {
	flags, index := kit.SnapshotSettings(kit.NewestRelease)
	c := kit.StartSlow(t, 2, flags, kit.OnlyGRPC("http"), kit.LongElectionTimeout)
	c.PutMiB(66)
	c.PutIndex(index)
	for i := range 8 {
		var texts strings.Builder
		s := c.NewServer(fmt.Sprint("new-", i))
		_, err := kit.JoinLearner(t, kit.Within(t, 2*time.Minute), c, s, recordTexts(&texts))
		require.NoError(t, err)
		require.NotContains(t, texts.String(), "has the voters' keys")
		if strings.Contains(s.Log(), "failed to publish local member") {
			return
		}
		require.NoError(t, member.Remove(kit.Within(t, time.Minute), kit.NewClient(c), kit.IDOf(s), member.Config{}))
		s.Kill()
		s.Wipe()
	}
	t.Skip("no snapshot has had the entry with the learner's name")
}
