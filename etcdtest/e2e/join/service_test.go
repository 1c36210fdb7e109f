package join_test

import (
	"cmp"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

// The members' own client URLs refuse this host. Their second URL is a Service, which leads to the first voter.
func TestClusterGrowsIfCallerReachesOnlyTheService(t *testing.T) {
	var service string
	c := kit.StartSlow(t, 1, etcdtest.WithClientURLs(func(own string) []string {
		service = cmp.Or(service, own)
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer listener.Close()
		return []string{"http://" + listener.Addr().String(), service}
	}))
	second := c.NewServer("second")
	for i, s := range []*etcdtest.Server{second, c.NewServer("third")} {
		result, err := kit.JoinLearner(t, kit.Within(t, time.Minute), c, s)
		require.NoError(t, err)
		assert.Equal(t, i+2, result.Voters)
	}
	_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), c, second, kit.ForbidStart(t))
	assert.NoError(t, err, "the join of a running voter")
}
