package model

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// stalledCall is an operation in a state in which it has to write.
type stalledCall struct {
	name, start, verb string
	prepare           func(s *stall) // nil if the start suffices
}

const ownLearner = "three voters and own learner that runs"

var stalledCalls = []stalledCall{
	{"Join", "three voters", "join", nil},
	{"Step", "three voters", "join by steps", nil},
	{"Join as a voter", "three voters", "join", func(s *stall) {
		s.addsVoter, s.actor.verb.call = true, func(ctx context.Context, p *process) error {
			j, err := member.NewVotingJoiner(link{p}, p.actor.name, p.config())
			if err == nil {
				_, err = j.Join(ctx, p.actor.url)
			}
			return err
		}
	}},
	{"Promote", ownLearner, "promote", nil},
	{"Promote beside a frozen voter", "five voters", "promote", func(s *stall) {
		s.addLearner()
		s.Pause(2)
	}},
	{"PromoteStep", ownLearner, "promote by steps", nil},
	{"Promoter", ownLearner, "promoter", func(s *stall) { s.actor.id = aLearner(s.Cluster) }},
	{"Remove", "three voters", "remove", nil},
	{"Remove of the leader", "three voters", "remove", func(s *stall) { s.SetLeader(s.actor.id) }},
	{"Remove beside a frozen voter", "four voters, one frozen", "remove", nil},
	{"RemoveStep", "three voters", "remove by steps", nil},
	{"Replace that adds first", "three voters", replaces, nil},
	{"Replace in place", "three voters", replaces, func(s *stall) {
		old, _ := s.Member(s.actor.old)
		s.actor.url, s.actor.name, s.actor.host = old.PeerURLs[0], old.Name, s.HostOf(old.ID)
	}},
	{"Replace of a dead voter", "three voters, one dead", replaces, func(s *stall) { s.dead = 3 }},
	{"Abort", ownLearner, "abort", nil},
	{"MoveLeader", "three voters", "remove", func(s *stall) {
		s.actor.verb.call = func(ctx context.Context, p *process) error {
			_, err := member.MoveLeader(ctx, link{p}, p.actor.id, p.config())
			return err
		}
	}},
	{"eviction of a voter with the same name", "three voters, one dead", "join", func(s *stall) { s.dead = 3; s.SetName(3, firstActorName) }},
	{"eviction of a learner", "three voters and a learner that runs", "join", func(s *stall) { s.dead = 4; s.Kill(4) }},
	{"Join of the second voter", "one voter", "join", nil},
	{"Promote of a learner that only the Alive hook reaches", ownLearner, "promote", func(s *stall) { s.hide(4) }},
	{"Promote beside a voter that only the Alive hook reaches", ownLearner, "promote", func(s *stall) { s.hide(3) }},
	{"Remove beside a voter that only the Alive hook reaches", "three voters", "remove", func(s *stall) { s.hide(2) }},
	{"Replace of a voter that the Alive hook reports dead", "three voters, one dead", replaces, func(s *stall) { s.dead, s.hasAlive = 3, true }},
	{"Join with a HostFile", "three voters", "join", func(s *stall) { s.hasFile = true }},
	{"Leave with a HostFile", "three voters", "leave", func(s *stall) { s.hasFile, s.hostURL = true, initialURLs[2] }},
	{"address update", "three voters, and this host's voter has a new address", "join", func(s *stall) { s.copied = 4 }},
	{"undo", "three voters", "join", func(s *stall) { s.startFails = true }},
	{"stop and archive by Abort", ownLearner, "abort", func(s *stall) { s.clearsHost = true }},
	{"stop and archive by Leave", "three voters", "leave", func(s *stall) { s.clearsHost, s.hostURL = true, initialURLs[2] }},
	{"stop and archive by Rejoin", "three voters, data of a removed member", "join", func(s *stall) { s.clearsHost = true }},
	{"stop and archive of a separate cluster", "three voters", "join", func(s *stall) { s.clearsHost = true; s.Stranger(actorURLs[0]) }},
	{"Restart", "three voters", restartVerb.name, nil},
	{"Restart of the leader", "three voters", restartVerb.name, func(s *stall) { s.SetLeader(s.own()) }},
}

func (s *stall) addLearner() {
	addRunning(s.Cluster, cluster.Member{Name: firstActorName, PeerURLs: actorURLs[:1], Learner: true})
	s.actor.host = s.Host(actorURLs[0])
}

// hide makes a member unreachable, and gives the client an Alive hook.
func (s *stall) hide(id cluster.ID) {
	s.Hide(id, true)
	s.hasAlive = true
}
