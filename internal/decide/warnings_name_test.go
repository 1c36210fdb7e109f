package decide_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestRenameToAnotherMembersNameWarns(t *testing.T) {
	for name, warns := range map[string]bool{"m1": true, "m3": true, "m4": true, "m2": false, "unused": false} {
		var c decide.Case
		c.Snapshot.Members = []cluster.Seen{seen(1), seen(2), seen(3), seen(4)}
		c.Snapshot.Members[3].Learner = true
		c.Name, c.PeerURLs = name, seen(2).PeerURLs
		c.Data.Kind, c.Data.MemberID = cluster.DataMember, 2
		assert.Equal(t, warns, strings.Contains(strings.Join(decide.Texts(decide.Warnings(c)), "\n"), "its own name"), name)
	}
}
