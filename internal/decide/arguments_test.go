package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// The voter at the new member's peer URL has another name than the caller passed. Replace would only remove voter 3.
func TestReplaceAcceptsVoterWithOtherNameOnlyIfDataAndSavedStateIdentifyIt(t *testing.T) {
	data, saved := cluster.DataInfo{Kind: cluster.DataMember, ClusterID: clusterID, MemberID: joinerID}, decide.Unfinished{Old: 3, Entry: joinerID}
	for name, tc := range map[string]struct {
		data  cluster.DataInfo
		saved decide.Unfinished
		want  want
	}{
		"both":                 {data, saved, remove},
		"only the data":        {data: data, want: refuses(reason.ErrOtherName)},
		"only the saved state": {saved: saved, want: refuses(reason.ErrOtherName)},
	} {
		c := replacing(3, append(voters(3), *joiner(named("other")))...)
		c.Data, c.Unfinished, c.Replacement = tc.data, tc.saved, c.Replacement.After(c)
		assert.NoError(t, tc.want.differs(decide.CheckArguments(c, removing(c, 3))), name)
	}
}

func TestRunningVoterIsKeptIfHostsFileWasWrittenForAnotherMember(t *testing.T) {
	leave, replace := decide.Goal{Task: decide.ToLeave, TargetID: 3}, decide.Goal{Old: 3, PeerURLs: seen(3).PeerURLs}
	for name, tc := range map[string]struct {
		goal    decide.Goal
		fileFor cluster.ID
		want    want
	}{
		"Leave, a listed member":    {leave, 2, refuses(reason.ErrOtherName)},
		"Leave, a removed member":   {leave, 77, remove}, // the stop hook ignores that server
		"Replace, a removed member": {replace, 77, refuses(reason.ErrOtherName)},
		"Replace, the old member":   {replace, 3, remove},
	} {
		c := decide.Case{Goal: tc.goal, Snapshot: snapshot(voters(3)...), Host: decide.Host{FileFor: tc.fileFor}}
		assert.NoError(t, tc.want.differs(decide.CheckArguments(c, removing(c, 3))), name)
	}
}

// The old member is removed, and the peer URL is that of voter 2. A start may restore the quorum.
func TestContinuedReplaceRefusesPeerURLOfOtherVoterUnlessClusterIsDown(t *testing.T) {
	for name, tc := range map[string]struct {
		noQuorum bool
		readErr  error
		want     want
	}{
		"with a quorum": {want: refuses(reason.ErrOtherName)},
		"no quorum":     {noQuorum: true, want: start},
		"unreachable":   {readErr: reason.ErrUnreachable, want: start},
	} {
		c := replacing(3, voters(2)...)
		c.PeerURLs, c.Unfinished.Old, c.Replacement.OwnVoter = seen(2).PeerURLs, 3, 2
		c.Snapshot.NoQuorum, c.ReadErr = tc.noQuorum, tc.readErr
		assert.NoError(t, tc.want.differs(decide.CheckArguments(c, decide.Act{Do: decide.DoStart})), name)
	}
}
