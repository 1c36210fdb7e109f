package cluster

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/internal/carry"
)

func TestProgressTextShowsNoPartAboveItsTotal(t *testing.T) {
	for want, p := range map[string]Progress{
		", receiving a snapshot (10.0 MiB of about 25.0 MiB)": {Receiving: true, Received: 60 << 20, SnapshotBytes: 10 << 20},
		", receiving a snapshot (30.0 MiB so far)":            {Receiving: true, Received: 60 << 20, SnapshotBytes: 30 << 20},
		", receiving a snapshot":                              {Receiving: true, Received: 60 << 20},
		", applied 12 of 12":                                  {Index: 12, LeaderIndex: 10, DBSize: 30 << 20},
	} {
		p.Phase, p.LeaderDB = CatchingUp, 25<<20
		assert.Equal(t, "catching up"+want, p.String())
	}
}

func TestProgressTextReportsWaitIfClientURLIsUnknown(t *testing.T) {
	p := Progress{Phase: PeerPortUnreachable, ReadError: errNoURL.Error()}
	carry.Set(&p, carry.Progress{Read: carry.NoURL})
	assert.Equal(t, "running but not serving reads, waiting for its client URL", p.String())
}

func TestAdviceForSilentVoterNamesRecoveryOnlyIfItIsAheadOfLeader(t *testing.T) {
	advice := func(index, leaderIndex uint64) string {
		return (&StallError{Progress: Progress{Phase: ClientPortUnreachable, Index: index, LeaderIndex: leaderIndex}}).Advice()
	}
	assert.Regexp(t, "firewall.*docs/procedures/recovery.md", advice(633, 344))
	assert.NotContains(t, advice(344, 344), "recovery")
	assert.NotContains(t, advice(344, 0), "recovery")
}
