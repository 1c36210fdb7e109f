package member_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestRemoveAndListReturnsRemainingMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")
		want := fake.Members()[1:]
		for _, state := range []string{"the member leads", "the member is already removed"} {
			remaining, err := member.RemoveAndList(t.Context(), fake, 1, member.Config{})
			require.NoError(t, err, state)
			require.Equal(t, want, remaining, state)
		}
		remaining, err := member.RemoveAndList(t.Context(), fake, 2, member.Config{OnlyLearner: true})
		require.Error(t, err)
		require.Empty(t, remaining)
	})
}
