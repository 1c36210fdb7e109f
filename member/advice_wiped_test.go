package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

// The library cannot see the data on other hosts. A voter that starts empty can erase acknowledged writes.
func TestAdviceToBringVotersBackExcludesWipedOnes(t *testing.T) {
	level.Need(t, level.Medium)
	type call func(*testing.T, *clustertest.Cluster) error
	joinOn := func(id cluster.ID) call {
		return func(t *testing.T, fake *clustertest.Cluster) error {
			_, err := joinerAt(t, fake, "m"+id.String(), peerURL(id)).Join(timeLimit(t, 40*time.Second), peerURL(id))
			return err
		}
	}
	remove := func(t *testing.T, fake *clustertest.Cluster) error {
		return member.Remove(timeLimit(t, 40*time.Second), fake, 2, member.Config{})
	}
	replace := func(t *testing.T, fake *clustertest.Cluster) error {
		_, err := joinerAt(t, fake, joinerName, newPeerURL).Replace(timeLimit(t, 40*time.Second), 2, newPeerURL)
		return err
	}
	for name, tc := range map[string]struct {
		down []cluster.ID
		call call
	}{
		"Join":                   {[]cluster.ID{3}, joinOn(4)},
		"Remove":                 {[]cluster.ID{3}, remove},
		"Replace":                {[]cluster.ID{3}, replace},
		"Join without quorum":    {[]cluster.ID{2, 3}, joinOn(4)},
		"Remove without quorum":  {[]cluster.ID{2, 3}, remove},
		"Replace without quorum": {[]cluster.ID{2, 3}, replace},
		"boot of wiped host":     {[]cluster.ID{2, 3}, joinOn(3)},
		"boot after power cut":   {[]cluster.ID{1, 2, 3}, joinOn(1)},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
				for _, id := range tc.down {
					fake.Kill(id)
				}
				fake.Wipe(3)
				time.Sleep(10 * time.Second)
				assert.Regexp(t, "(none that|unless it) has lost its data|that still have their data", hintOf(t, tc.call(t, fake)))
			})
		})
	}
}
