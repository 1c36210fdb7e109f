package distance_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestSuccessorOfLeaderIsCloseToIt(t *testing.T) {
	calls := map[string]func(*testing.T, *links) error{
		"Remove": func(t *testing.T, l *links) error { return member.Remove(t.Context(), l, 1, member.Config{}) },
		"MoveLeader": func(t *testing.T, l *links) error {
			_, err := member.MoveLeader(t.Context(), l, 0, member.Config{})
			return err
		},
		"Replace": func(t *testing.T, l *links) error {
			_, err := newJoiner(t, l, l.config()).Replace(t.Context(), 1, newPeerURL)
			return err
		},
	}
	for name, tc := range map[string]struct {
		sites layout
		want  cluster.ID
	}{
		"second voter is far":         {"aaaba", 3},
		"third voter is far":          {"aaaab", 2},
		"caller is with second voter": {"baaba", 3},
	} {
		for callName, call := range calls {
			t.Run(name+"/"+callName, func(t *testing.T) {
				withLinks(t, tc.sites, 100*ms, 3, func(t *testing.T, l *links) {
					require.NoError(t, call(t, l))
					assert.Equal(t, tc.want, l.Leader())
				})
			})
		}
	}
}

// withPositions reports an applied index and a revision for each of three voters.
type withPositions struct {
	wrap.Cluster
	applied, revision [3]int
}

func (c withPositions) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	status, err := c.Cluster.Status(ctx, at)
	if err == nil {
		status.Applied, status.Revision = uint64(c.applied[status.ID-1]), int64(c.revision[status.ID-1])
	}
	return status, err
}

// Clients write, and all data is intact. The distant voter 2 responds last.
func TestCloseVoterLeadsIfRevisionsDifferOnlyByTiming(t *testing.T) {
	for name, c := range map[string]withPositions{
		"the leader has yet to record the index of its last revision": {applied: [3]int{105, 107, 103}, revision: [3]int{56, 57, 53}},
		"etcd 3.3 reports no applied index":                           {revision: [3]int{55, 57, 50}},
	} {
		t.Run(name, func(t *testing.T) {
			withLinks(t, "aaaba", 100*ms, 3, func(t *testing.T, l *links) {
				c.Cluster = l
				_, err := member.MoveLeader(t.Context(), c, 0, member.Config{})
				require.NoError(t, err)
				assert.Equal(t, cluster.ID(3), l.Leader())
			})
		})
	}
}
