package cluster_test

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/probe"
)

// A metrics port does not report the cluster ID, so its response is weaker evidence than that of a peer port.
func TestReadBypassesRejectingPeerPortOnlyIfItIsOptionalAndNoWrongServerResponds(t *testing.T) {
	rejecting, _ := mutualPort(t)
	otherMember := serveHTTP(t, peer(412, "to field mismatch", "3.6.16", "c1"))
	metrics, metricsURL := listen(t, map[string]http.HandlerFunc{healthPath: respond(200, "", healthy)})
	metrics.id = "9"
	read := func(ctx context.Context, config cluster.ClientConfig, peerURLs ...string) error {
		target := atPeerURLs(9, peerURLs...)
		target.MetricsURL = metricsURL
		_, err := clientOf(t, config, deadURL(t)).Read(ctx, target)
		return err
	}
	ctx := within(t, time.Minute)
	assert.NoError(t, read(ctx, cluster.ClientConfig{}, rejecting))
	assert.ErrorContains(t, read(ctx, cluster.ClientConfig{PeerTLS: new(tls.Config)}, rejecting), "x509")
	assert.ErrorContains(t, read(ctx, cluster.ClientConfig{Transport: &http.Transport{DisableKeepAlives: true}}, rejecting), "x509")
	assert.ErrorIs(t, read(ctx, cluster.ClientConfig{}, rejecting, otherMember), cluster.ErrWrongServer)
	assert.Error(t, read(probe.OnlyPeerPort(ctx), cluster.ClientConfig{}, rejecting))
}

// etcd closes the connection after the handshake if the certificate's SANs lack this host.
func TestReadBypassesPeerPortThatClosesAfterHandshakeUnlessWrongServerResponds(t *testing.T) {
	closing := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	t.Cleanup(closing.Close)
	shared := closing.Client().Transport.(*http.Transport).TLSClientConfig
	metrics, metricsURL := listen(t, map[string]http.HandlerFunc{healthPath: respond(200, "", healthy)})
	metrics.id = "9"
	e := clientOf(t, cluster.ClientConfig{PeerTLS: shared, ClientTLS: shared}, deadURL(t))
	target := atPeerURLs(9, closing.URL)
	target.MetricsURL = metricsURL
	_, err := e.Read(within(t, time.Minute), target)
	assert.NoError(t, err)

	target.PeerURLs = append(target.PeerURLs, serveHTTP(t, peer(412, "to field mismatch", "3.6.16", "c1")))
	_, err = e.Read(within(t, time.Minute), target)
	assert.ErrorIs(t, err, cluster.ErrWrongServer)
}
