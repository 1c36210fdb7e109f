package member_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestPeersReturnsOnePairPerURL(t *testing.T) {
	spec := member.StartSpec{Members: []cluster.Member{
		{Name: "a", PeerURLs: []string{"http://a:2380", "http://a2:2380"}},
		{Name: "b", PeerURLs: []string{"http://b:2380"}},
	}}
	assert.Equal(t, []member.Peer{
		{Name: "a", PeerURL: "http://a:2380"}, {Name: "a", PeerURL: "http://a2:2380"}, {Name: "b", PeerURL: "http://b:2380"},
	}, spec.Peers())
	assert.Empty(t, member.StartSpec{}.Peers())
}
