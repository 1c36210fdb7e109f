package scenario_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// urlCheckInterceptor is a client that calls hook before the first check of a peer URL.
type urlCheckInterceptor struct {
	cluster.Client
	once sync.Once
	hook func()
}

func (o *urlCheckInterceptor) Ask(ctx context.Context, url string) ([]cluster.Reply, error) {
	o.once.Do(o.hook)
	return o.Client.Ask(ctx, url)
}

// The other join finishes between this join's cluster read and its URL check.
func TestJoinAdoptsMemberOfConcurrentJoinWithSameURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New("http://a:2380")
		host := c.Host("http://b:2380")
		join := func(client cluster.Client) (member.Result, error) {
			j, err := learner.NewJoiner(client, "b", member.Config{Start: host.Start, Stop: host.Stop})
			require.NoError(t, err)
			return j.Join(t.Context(), "http://b:2380")
		}
		var first member.Result
		r, err := join(&urlCheckInterceptor{Client: c, hook: func() {
			var err error
			first, err = join(c)
			assert.NoError(t, err)
		}})
		require.NoError(t, err)
		assert.Equal(t, first.Member.ID, r.Member.ID)
		assert.False(t, r.Changed)
		assert.Len(t, c.Members(), 2)
	})
}
