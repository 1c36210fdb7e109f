package cluster_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestLookReportsWebServerAsUnusedEndpoint(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusNotFound, http.StatusBadGateway} {
		_, web := listen(t, map[string]http.HandlerFunc{"*": respond(status, "", "hello")})
		s, err := cluster.Look(within(t, time.Minute), clientOf(t, cluster.ClientConfig{}, web, serve(t, &server{}).url))
		require.NoError(t, err)
		assert.Regexp(t, web+" .*web server", strings.Join(s.Unused, "\n"))
	}
}

func TestErrorExplainsThatOnlyEndpointIsTheJoiningHost(t *testing.T) {
	dead := deadURL(t)
	for _, tc := range []struct {
		endpoint   string
		joinerURLs []string
	}{
		{dead, []string{dead}},
		{strings.TrimPrefix(dead, "http://"), []string{deadURL(t)}},
		{strings.Replace(dead, "127.0.0.1", "localhost", 1), []string{deadURL(t)}},
		{dead, nil},
	} {
		l := cluster.NewLooker(t.Context(), clientOf(t, cluster.ClientConfig{}, tc.endpoint), func() {})
		l.OwnPeerURLs = tc.joinerURLs
		_, err := l.Look(within(t, time.Minute), true)
		l.Close()
		require.ErrorIs(t, err, cluster.ErrUnreachable)
		assert.Equal(t, tc.joinerURLs != nil, strings.Contains(err.Error(), "running cluster"), err.Error())
	}
}

func TestAddWithoutTargetIsSentToVoterEndpoint(t *testing.T) {
	for _, roles := range []string{"lv", "llv", "lvl"} {
		voter := serve(t, &server{voter: true})
		var urls []string
		for _, role := range roles {
			s := voter
			if role == 'l' {
				s = serve(t, &server{id: 2})
			}
			urls = append(urls, s.url)
		}
		e, ctx := clientOf(t, cluster.ClientConfig{}, urls...), within(t, time.Minute)
		_, err := e.Endpoints(ctx) // opens a connection to every endpoint
		require.NoError(t, err)
		_, err = e.Add(ctx, cluster.Target{}, []string{joinerURL}, true)
		require.NoError(t, err)
		assert.Len(t, voter.got("add"), 1, roles)
	}
}

func TestFirstReadNamesQuorumAfterTimeoutAndSlowLookupOnlyForHostName(t *testing.T) {
	hang := func(ctx context.Context, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	refuse := func(context.Context, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	for _, tc := range []struct {
		endpoint string
		dial     func(context.Context, string) (net.Conn, error)
		timeout  time.Duration
		dns      bool
		quorum   bool
	}{
		{"http://etcd.invalid:2379", hang, 100 * time.Millisecond, true, true},
		{"http://etcd.invalid:2379", refuse, 10 * time.Second, false, false},
		{"http://localhost:2379", hang, 100 * time.Millisecond, false, true},
		{"http://192.0.2.1:2379", hang, 100 * time.Millisecond, false, true},
	} {
		c := etcd(t, clientv3.Config{Endpoints: []string{tc.endpoint}, DialOptions: []grpc.DialOption{grpc.WithContextDialer(tc.dial)}})
		client := cluster.NewClient(c, cluster.ClientConfig{
			EndpointTimeout: tc.timeout,
			Dialer:          func(ctx context.Context, _, address string) (net.Conn, error) { return tc.dial(ctx, address) },
		})
		_, err := cluster.Look(within(t, time.Minute), client)
		client.Close()
		require.ErrorIs(t, err, cluster.ErrUnreachable)
		assert.Regexp(t, "^(check endpoints and network|add the hosts of all members to NO_PROXY)", reason.Hint(err)) // the latter with HTTPS_PROXY
		assert.Equal(t, tc.dns, strings.Contains(reason.Hint(err), "DNS"), err.Error())
		assert.Equal(t, tc.quorum, strings.Contains(reason.Hint(err), "quorum"), err.Error())
		assert.NotContains(t, reason.Hint(err), "recovery", "a firewall causes the same timeout")
	}
}
