package oracle

import (
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Removal decides how a member goes.
func Removal(c Case, id cluster.ID) Act {
	if act, open := vanished(c); open {
		return act
	}
	m, found := c.Snapshot.ByID(id)
	switch {
	case c.Snapshot.NoQuorum:
		return WaitFor(m.Member, noQuorum(c, "nothing can be removed"))
	case !found:
		return Known(c, id)
	case m.Learner:
		return Act{Do: DoRemove, Member: m.Member, Text: askedTo}
	case c.Policy.OnlyLearner:
		return Refused(m.Member, reason.Advise(reason.Of(reason.ErrVoter, "%s", m.Member), "it has got its vote meanwhile: remove it without Config.OnlyLearner if that is meant"))
	case len(c.Snapshot.Voters()) == 1:
		return Refused(m.Member, reason.Advise(reason.Of(reason.ErrQuorumAtRisk, "%s is the only voter", m.Member),
			"the last voter is the cluster: join another one first, or stop its server to end it"))
	}
	act := RemoveIt(c, m.Member, askedTo)
	if act.Do != DoRemove || c.Snapshot.Leader != id || m.Status.ID == 0 { // only the leader itself can hand it on
		return act
	}
	if to, ok := successor(c); ok {
		return Act{Do: DoMoveLeader, Member: to.Member, Text: "the leader is to be removed", Chosen: true}
	}
	return act
}
