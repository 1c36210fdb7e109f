package decide_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestUnlistedMemberIsNotArchivedWhileItServes(t *testing.T) {
	c := decide.Case{
		Goal:     decide.Goal{Name: joinerName, PeerURLs: []string{joinerURL}, Strategy: decide.Learning{}, Policy: decide.Policy{Rejoin: true}},
		Journal:  decide.Journal{Absent: map[cluster.ID]decide.Absence{joinerID: {Told: true}}},
		Snapshot: snapshot(voters(1)...),
		Data:     cluster.DataInfo{Kind: cluster.DataMember, ClusterID: clusterID, MemberID: joinerID},
	}
	require.Equal(t, decide.DoArchive, decide.Joining(c).Do)
	c.ServesElsewhere = true
	require.ErrorIs(t, decide.Joining(c).Why, reason.ErrForeignData)
	_, err := decide.CheckLeftover(c)
	require.ErrorIs(t, err, reason.ErrForeignData)
}

// The member may have been started with --force-new-cluster.
func TestRunningServerIsCheckedAfterConfirmedRemoval(t *testing.T) {
	c := decide.Case{
		Snapshot:    snapshot(voters(1)...),
		Data:        cluster.DataInfo{Kind: cluster.DataMember, ClusterID: clusterID, MemberID: joinerID},
		Recognition: decide.OneRemoved,
	}
	require.False(t, decide.MayServeElsewhere(c))
	c.History.Locked = true
	require.True(t, decide.MayServeElsewhere(c))
}
