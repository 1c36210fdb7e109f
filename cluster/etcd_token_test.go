package cluster_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
)

func TestTokenWithoutPasswordIsDeniedOnlyIfAllRespondingVotersRejectIt(t *testing.T) {
	t.Parallel()
	rejecting := &server{id: 2, voter: true, fail: func(string) error { return rpctypes.ErrGRPCInvalidAuthToken }}
	for name, tc := range map[string]struct {
		other   string
		timeout time.Duration
		denied  bool
	}{
		"other voter accepts it": {serve(t, &server{id: 2, voter: true}).url, time.Minute, false},
		"other voter rejects it": {serve(t, rejecting).url, time.Minute, true},
		"other voter is down":    {deadURL(t), time.Minute, true},
		"other voter hangs":      {hungURL(t), time.Second, true},
		"other cluster accepts":  {serve(t, &server{id: 2, voter: true}, grpc.UnaryInterceptor(inOtherCluster)).url, time.Minute, true},
		"a learner accepts it":   {serve(t, &server{id: 2}).url, time.Minute, true},
	} {
		t.Run(name, func(t *testing.T) {
			var auth tokens
			first := serve(t, &server{voter: true}, grpc.UnaryInterceptor(auth.check))
			c := etcd(t, clientv3.Config{Endpoints: []string{first.url}, Username: "root", Password: "secret"})
			c.Username, c.Password = "", "" // like Config.Token, which needs clientv3 3.7
			c.SetEndpoints(first.url, tc.other)
			e, ctx := cluster.NewClient(c, cluster.ClientConfig{EndpointTimeout: tc.timeout}), within(t, time.Minute)
			_, err := e.List(ctx, first.target())
			require.NoError(t, err)

			auth.valid.Add(1)
			err = e.Remove(ctx, first.target(), 9)
			require.ErrorIs(t, err, rpctypes.ErrInvalidAuthToken)
			assert.Equal(t, tc.denied, errors.Is(classify.Reason(err), cluster.ErrDenied), "%v", err)
		})
	}
}
