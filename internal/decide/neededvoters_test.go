package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestNeededVotersNamesNoMemberOfListWithFormerMembers(t *testing.T) {
	own := cluster.Member{ID: 9, PeerURLs: []string{"http://a:2380"}}
	beforeRestore := cluster.Member{ID: 1, PeerURLs: own.PeerURLs}
	other := cluster.Member{ID: 2, PeerURLs: []string{"http://b:2380"}}
	neededWith := func(members ...cluster.Member) string {
		var c decide.Case
		c.Data = cluster.DataInfo{Kind: cluster.DataMember, MemberID: own.ID, Members: members}
		return decide.NeededVoters(c)
	}
	assert.Contains(t, neededWith(other, own), other.String())
	assert.Empty(t, neededWith(beforeRestore, other), "before the first start")
	assert.Empty(t, neededWith(beforeRestore, other, own), "after the first start")
}
