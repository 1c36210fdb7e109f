package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// With two voters, the restart of a member that has just become a voter stops all writes.
func TestSealingRestartsOnlyLearnerWhosePromotionWasNeverSent(t *testing.T) {
	for _, m := range []*cluster.Seen{joiner(), joiner(aLearner)} {
		for _, promotion := range []decide.Promotion{decide.NotPromoted, decide.PromotionPending, decide.PromotionAccepted, decide.PromotedEarlier} {
			for _, sealing := range []decide.Sealing{decide.SealDue, decide.SealCycled} {
				c := decide.Case{Journal: decide.Journal{Entry: decide.Entry{ID: joinerID, Promotion: promotion, Sealing: sealing}}}
				want := m.Learner && promotion == decide.NotPromoted && sealing == decide.SealDue
				assert.Equal(t, want, decide.MayCycleForSeal(c, decide.Act{Do: decide.DoPromote, Member: m.Member}), "%s, %+v", m.Member, c.Entry)
			}
		}
	}
}
