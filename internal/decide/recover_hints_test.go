package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestAddressChangeHintDependsOnWhetherOtherVotersExist(t *testing.T) {
	members := []cluster.Member{{ID: 1, PeerURLs: []string{"http://old:2380"}}, {ID: 2, Learner: true}, {ID: 3, Learner: true}, {ID: 4}}
	for i, want := range []string{"only voter", "only voter", "only voter", "other members"} {
		c := decide.Case{ReadErr: reason.ErrUnreachable, Data: cluster.DataInfo{Kind: cluster.DataMember, MemberID: 1, Members: members[:i+1]}}
		c.PeerURLs = []string{"http://new:2380"}
		assert.Contains(t, reason.Hint(decide.Joining(c).Why), want)
	}
}

func TestHintMentionsRemovalIfAddedMemberIsNeverListed(t *testing.T) {
	now := time.Now()
	for want, absence := range map[error]decide.Absence{reason.ErrGone: {Told: true}, reason.ErrNotShown: {First: now, Last: now.Add(time.Second)}} {
		var c decide.Case
		c.PeerURLs, c.Absent = []string{"http://new:2380"}, map[cluster.ID]decide.Absence{4: absence}
		c.RecordAdd(4, cluster.Target{}, nil)
		why := decide.Joining(c).Why
		assert.ErrorIs(t, why, want)
		assert.Contains(t, reason.Hint(why), "removed")
	}
}

func TestRejoinArchivesOldDataOnlyAfterStartedLearnerHasFailedToRespond(t *testing.T) {
	for want, status := range map[decide.Do]error{decide.DoWait: nil, decide.DoArchive: reason.ErrUnreachable} {
		own := joiner(aLearner, unreachable, fails(status), listedFor(0))
		c := decide.Case{Snapshot: snapshot(append(voters(3), *own)...)}
		c.Name, c.PeerURLs, c.Policy.Rejoin = own.Name, own.PeerURLs, true
		c.Data = cluster.DataInfo{Kind: cluster.DataMember, ClusterID: c.Snapshot.ClusterID, MemberID: 77}
		c.Absent = map[cluster.ID]decide.Absence{77: {Told: true}}
		assert.Equal(t, want, decide.Joining(c).Do)
	}
}
