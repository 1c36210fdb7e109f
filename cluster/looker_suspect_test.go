package cluster

import (
	"context"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// Neither the DNS server nor the peer port responds. The dialer sends no packet.
func TestPeerPortOfLearnerCountsAsClosedOnlyIfItsAddressIsKnown(t *testing.T) {
	for url, want := range map[string]bool{"http://127.0.0.1:2380": true, "http://learner.invalid:2380": false} {
		t.Run(url, func(t *testing.T) {
			t.Parallel()
			hang := func() error {
				<-t.Context().Done()
				return t.Context().Err()
			}
			dialer := net.Dialer{
				Control:  func(string, string, syscall.RawConn) error { return hang() },
				Resolver: &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, hang() }},
			}
			etcd := clientv3.NewCtxClient(t.Context(), clientv3.WithZapLogger(zap.NewNop()))
			client := NewClient(etcd, ClientConfig{Dialer: dialer.DialContext})
			defer client.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			learner := Member{ID: 4, Learner: true, PeerURLs: []string{url}}
			sign, closed := (&Looker{client: client}).signOfLife(ctx, Seen{Member: learner, Target: Target{Member: learner}})
			require.Empty(t, sign)
			assert.Equal(t, want, closed)
		})
	}
}
