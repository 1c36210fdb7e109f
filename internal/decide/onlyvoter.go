package decide

import (
	"fmt"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// needsSecondVoter completes the error of a change that a cluster of one voter cannot make. The promotion
// of a running learner ends that state, so the error is final only if no learner runs.
func needsSecondVoter(c Case, err error, finalHint string) error {
	if c.RunningLearner == 0 {
		return reason.WithHint(reason.Final(err), finalHint)
	}
	return reason.WithHint(err, fmt.Sprintf("retry when learner %s has been promoted", c.RunningLearner))
}

// NeedsRunningLearner reports whether act must be decided again with Case.RunningLearner.
func NeedsRunningLearner(c Case, act Act) bool {
	return reason.IsFinal(act.Why) && len(c.Snapshot.Learners()) > 0
}
