package distance_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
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
