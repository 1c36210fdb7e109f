package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestVoterKeepsListedAddressIfItsHostLacksRequestedOne(t *testing.T) {
	listed := seen(8, provenDead)
	offline := func(c *decide.Case) { c.ReadErr, c.Snapshot = reason.ErrUnreachable, cluster.Snapshot{} }
	noQuorum := func(c *decide.Case) { c.Snapshot.NoQuorum = true }
	started := func(c *decide.Case) { c.Entry = launched(listed.ID) }
	restarts := func(c *decide.Case) { c.Restarts = true }
	steps := func(all ...func(*decide.Case)) []func(*decide.Case) { return all }
	for name, tc := range map[string]struct {
		changes []func(*decide.Case)
		want    want
	}{
		"a quorum":              {nil, refuses(reason.ErrAddress)},
		"no quorum":             {steps(noQuorum), does(decide.DoStart)},
		"no quorum, started":    {steps(noQuorum, started), refuses(reason.ErrAddress)},
		"no quorum, a Restart":  {steps(noQuorum, restarts), refuses(reason.ErrAddress)},
		"unreadable":            {steps(offline), does(decide.DoStart)},
		"unreadable, started":   {steps(offline, started), waitsFor(reason.ErrAddress)},
		"unreadable, a Restart": {steps(offline, restarts), waitsFor(reason.ErrAddress)},
	} {
		for _, updates := range []bool{false, true} {
			c := joinCaseWith(listed)
			c.Data, c.HasNotMoved, c.Policy.UpdateAddress = dataOf(listed.ID), true, updates
			c.Data.Members = []cluster.Member{listed.Member}
			for _, change := range tc.changes {
				change(&c)
			}
			act := decide.Joining(c)
			assert.NoError(t, tc.want.differs(act), name)
			assert.Equal(t, listed.PeerURLs, act.Member.PeerURLs, name)
			assert.Equal(t, listed.PeerURLs, decide.ListedURLs(c), name)
			assert.False(t, decide.MayStartCopy(c, act), name)
			if act.Why != nil {
				assert.Regexp(t, "outdated.*pass "+listed.PeerURLs[0], reason.Hint(act.Why), name)
			}
		}
	}
}

// The requested address can be forwarded to this host.
func TestAddressIsUpdatedIfMemberRespondsAtAddressThatItsHostLacks(t *testing.T) {
	c := joinCaseWith(seen(8))
	c.Data, c.HasNotMoved, c.RunsHere, c.Policy.UpdateAddress = dataOf(8), true, true, true
	assert.NoError(t, does(decide.DoUpdate).differs(decide.Joining(c)))
}
