package learner

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/member"
)

// Promote waits until the learner with this ID has caught up, and promotes it after the same
// checks as [LearnerJoiner]. It succeeds if the member is a running voter already. It can run on
// any host, and never starts a server or undoes a join.
//
// The checks protect the quorum. If the member is healthy on its peer port but its client port is
// unusable from this host, Promote succeeds with a warning event. If the quorum
// will need the member, that port first gets 7.5 seconds to open.
func Promote(ctx context.Context, client cluster.Client, id cluster.ID, config member.Config) (member.Result, error) {
	return member.RunPromote(ctx, client, id, config, decide.Learning{})
}

// PromoteStep is a non-blocking [Promote], used like [LearnerJoiner.Step].
func PromoteStep(ctx context.Context, client cluster.Client, id cluster.ID, config member.Config, memory member.Memory) (member.StepResult, error) {
	return member.RunPromoteStep(ctx, client, id, config, decide.Learning{}, memory)
}
