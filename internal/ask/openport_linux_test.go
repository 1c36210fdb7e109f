package ask

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/openport"
)

func listenOn(t *testing.T, host string) net.Listener {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", host+":0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// portOn returns the URL of a server with these TLS settings; nil for http.
func portOn(t *testing.T, host string, config *tls.Config) string {
	return portWith(t, host, config, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"etcdserver":"3.7.5"}`) })
}

func portWith(t *testing.T, host string, config *tls.Config, handler http.HandlerFunc) string {
	s := &httptest.Server{Listener: listenOn(t, host), TLS: config, Config: &http.Server{ErrorLog: log.New(io.Discard, "", 0)}}
	s.Config.Handler = handler
	if config == nil {
		s.Start()
	} else {
		s.StartTLS()
	}
	t.Cleanup(s.Close)
	return s.URL
}

func TestExposureNeedsEvidenceFromBothMemberAndVoters(t *testing.T) {
	const voterHost, ownHost = "127.0.0.2", "127.0.0.3"
	mutual := &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	protectedVoter, openVoter, deadVoter := portOn(t, voterHost, mutual), portOn(t, voterHost, new(tls.Config)), "https://"+voterHost+":1"
	protected, open, plain := portOn(t, ownHost, mutual), portOn(t, ownHost, new(tls.Config)), portOn(t, ownHost, nil)
	hung, formerlyPlain := "https://"+listenOn(t, ownHost).Addr().String(), strings.Replace(protected, "https:", "http:", 1)
	noBackend := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }
	ingress, votersIngress := portWith(t, ownHost, new(tls.Config), noBackend), portWith(t, voterHost, new(tls.Config), noBackend)
	for name, tc := range map[string]struct {
		own, voter       string // client URLs, separated by spaces
		restarted, proxy bool
		refused          bool
		want             decide.Exposure
	}{
		"both require a certificate":     {own: protected, voter: protectedVoter, want: decide.Exposure{Settled: true}},
		"only the voter requires one":    {own: open, voter: protectedVoter, refused: true},
		"neither requires one":           {own: open, voter: openVoter, want: decide.Exposure{Settled: true}},
		"the voter does not respond":     {own: open, voter: deadVoter},
		"a shared URL leads to it":       {own: open, voter: protectedVoter + " " + open, refused: true},
		"its port does not serve yet":    {own: hung, voter: protectedVoter, want: decide.Exposure{Pending: true}},
		"its ingress has no backend":     {own: ingress, voter: protectedVoter},
		"the voter's ingress has none":   {own: open, voter: protectedVoter + " " + votersIngress, refused: true},
		"its port is closed":             {own: "https://" + ownHost + ":1", voter: protectedVoter},
		"the client has its own dialler": {own: open, voter: protectedVoter, proxy: true, want: decide.Exposure{Settled: true}},
		"it has restarted with https":    {own: formerlyPlain, voter: protectedVoter, restarted: true, want: decide.Exposure{Unpublished: true}},
		"it has restarted with http":     {own: plain, voter: protectedVoter, restarted: true, refused: true},
		"it may publish other URLs":      {own: protected, voter: protectedVoter, restarted: true},
		"a firewall hides its http port": {own: "http://" + ownHost + ":1", voter: protectedVoter, refused: true},
	} {
		var c decide.Case
		if !tc.restarted {
			c.Entry.Origin = decide.ThisCall
		}
		var reach cluster.Reach
		if !tc.proxy {
			carry.Set(&reach, carry.Network{Lookup: func(context.Context, string) ([]string, error) { return nil, nil }})
		}
		m := cluster.Seen{ID: 2, Name: "new", ClientURLs: strings.Fields(tc.own)}
		voters := openport.Voters{All: []cluster.Seen{{ID: 1, ClientURLs: strings.Fields(tc.voter)}}}
		got := (&Cluster{Reach: reach}).Exposure(t.Context(), c, m, voters)
		if tc.refused {
			assert.ErrorIs(t, got.Err, openport.Err, name)
		} else {
			assert.Equal(t, tc.want, got, name)
		}
	}
}
