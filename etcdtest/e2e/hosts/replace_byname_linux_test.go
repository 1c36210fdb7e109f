package hosts_test

import (
	"testing"

	"github.com/etcdjoin/etcdjoin/member"
)

// With two voters, only the default State shows a repeated call that the third voter is the replacement.
func TestReplaceByNameKilledAfterEachStepIsFinishedByRepetition(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		old, kept, spare := s.founder(), s.host(), s.host()
		kept.install("join", options{SkipSeal: true}).succeeds()
		stopWrites := s.startWrites(old, kept, spare)

		for _, step := range []member.Kind{
			member.Ordering, member.Adding, member.Added, member.Starting, member.Started,
			member.Promoting, member.GotVote, member.Removing, member.Removed, member.Served,
		} {
			spare.install("replace-by-name", options{OldName: old.name, KillAt: step}).fails("killed at " + string(step))
		}
		spare.run("test -s /etc/.etcd.env.state || test -s /etc/kubernetes/manifests/.etcd.yaml.state")
		spare.install("replace-by-name", options{OldName: old.name}).succeeds()
		spare.run("test ! -e /etc/.etcd.env.state; test ! -e /etc/kubernetes/manifests/.etcd.yaml.state")
		spare.install("replace-by-name", options{OldName: old.name}).succeeds("no member is replaced")

		s.requireWrites(stopWrites(), kept, spare)
	})
}
