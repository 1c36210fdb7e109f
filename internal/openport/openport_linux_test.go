package openport_test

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
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/openport"
)

const voterHost, otherVoterHost, memberHost = "127.0.0.2", "127.0.0.4", "127.0.0.3"

// hung returns a listener whose kernel accepts connections.
func hung(t *testing.T, address string) net.Listener {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

func unusedAddress(t *testing.T) string {
	listener := hung(t, voterHost+":0")
	require.NoError(t, listener.Close())
	return listener.Addr().String()
}

// serve returns the URL of a server with these TLS settings; nil for http.
func serve(t *testing.T, address string, config *tls.Config, handler http.HandlerFunc) string {
	s := &httptest.Server{Listener: hung(t, address), TLS: config, Config: &http.Server{Handler: handler, ErrorLog: log.New(io.Discard, "", 0)}}
	if config == nil {
		s.Start()
	} else {
		s.StartTLS()
	}
	t.Cleanup(s.Close)
	return s.URL
}

func etcdVersion(w http.ResponseWriter, _ *http.Request) {
	_, _ = io.WriteString(w, `{"etcdserver":"3.7.5","etcdcluster":"3.7.0"}`)
}

func withStatus(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
}

// onlyGRPC returns the address of a gRPC server that responds to each request with err. config is nil for no TLS.
func onlyGRPC(t *testing.T, config *tls.Config, err error) string {
	options := []grpc.ServerOption{grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return err })}
	if config != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(config)))
	}
	s, listener := grpc.NewServer(options...), hung(t, voterHost+":0")
	go s.Serve(listener)
	t.Cleanup(s.Stop)
	return listener.Addr().String()
}

func withCertificate() *tls.Config {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	return &tls.Config{Certificates: s.TLS.Certificates}
}

func plainAt(t *testing.T, address string) string {
	return serve(t, address, nil, etcdVersion)
}

func tlsAt(t *testing.T, address string, policy tls.ClientAuthType) string {
	return serve(t, address, &tls.Config{ClientAuth: policy}, etcdVersion)
}

// respondsWith returns the http URL of a server that sends these bytes and closes the connection.
func respondsWith(t *testing.T, raw string) string {
	return serve(t, voterHost+":0", nil, func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); assert.NoError(t, err) {
			_, _ = io.WriteString(conn, raw)
			_ = conn.Close()
		}
	})
}

func TestProbeDistinguishesOpenProtectedAndClosedPorts(t *testing.T) {
	const anyPort = voterHost + ":0"
	abort := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	protected := tlsAt(t, anyPort, tls.RequireAnyClientCert)
	for name, tc := range map[string]struct {
		url  string
		want openport.Access
	}{
		"http":                    {plainAt(t, anyPort), openport.Open},
		"http with only gRPC":     {"http://" + onlyGRPC(t, nil, rpctypes.ErrGRPCNotSupportedForLearner), openport.Open},
		"https":                   {tlsAt(t, anyPort, tls.NoClientCert), openport.Open},
		"optional certificate":    {tlsAt(t, anyPort, tls.RequestClientCert), openport.Open},
		"https with only gRPC":    {"https://" + onlyGRPC(t, withCertificate(), rpctypes.ErrGRPCNotSupportedForLearner), openport.Open},
		"gRPC requires a user":    {"https://" + onlyGRPC(t, withCertificate(), rpctypes.ErrGRPCUserEmpty), openport.Open},
		"required certificate":    {protected, openport.Protected},
		"http with only metrics":  {serve(t, anyPort, nil, http.NotFound), openport.Closed},
		"http at a port for TLS":  {strings.Replace(protected, "https:", "http:", 1), openport.Closed},
		"alert instead of HTTP":   {respondsWith(t, "\x15\x03\x01\x00\x02\x02\x46"), openport.Closed},
		"closed without a byte":   {respondsWith(t, ""), openport.Closed},
		"no listener for http":    {"http://" + unusedAddress(t), openport.Closed},
		"no listener for https":   {"https://" + unusedAddress(t), openport.Closed},
		"https at a plain port":   {strings.Replace(plainAt(t, anyPort), "http:", "https:", 1), openport.Unknown},
		"abort after the request": {serve(t, anyPort, &tls.Config{ClientAuth: tls.RequestClientCert}, abort), openport.Unknown},
		"invalid URL":             {"http://[", openport.Unknown},
	} {
		got, err := openport.Probe(t.Context(), tc.url)
		assert.Equal(t, tc.want, got, "%s: %v", name, err)
	}
}

func TestResponseOfProxyShowsNoOpenPort(t *testing.T) {
	const anyPort = voterHost + ":0"
	abort := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	noBackend := status.Error(codes.Unavailable, "no healthy upstream")
	for name, url := range map[string]string{
		"https without a backend":    serve(t, anyPort, new(tls.Config), withStatus(http.StatusServiceUnavailable)),
		"http without a backend":     serve(t, anyPort, nil, withStatus(http.StatusServiceUnavailable)),
		"gRPC without a backend":     "https://" + onlyGRPC(t, withCertificate(), noBackend),
		"plain gRPC without one":     "http://" + onlyGRPC(t, nil, noBackend),
		"no route for the host":      serve(t, anyPort, new(tls.Config), http.NotFound),
		"default page":               serve(t, anyPort, new(tls.Config), withStatus(http.StatusOK)),
		"rejection by status":        serve(t, anyPort, &tls.Config{ClientAuth: tls.RequestClientCert}, withStatus(http.StatusBadRequest)),
		"closed after the handshake": serve(t, anyPort, new(tls.Config), abort),
		"another protocol":           respondsWith(t, "SSH-2.0-OpenSSH\r\n"),
	} {
		got, err := openport.Probe(t.Context(), url)
		assert.Equal(t, openport.Unknown, got, name)
		assert.Error(t, err, name)
	}
}

func TestProbeOfHungPortGivesNoEvidence(t *testing.T) {
	for _, scheme := range []string{"http://", "https://"} {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		got, err := openport.Probe(ctx, scheme+hung(t, voterHost+":0").Addr().String())
		cancel()
		assert.Equal(t, openport.Unknown, got, scheme)
		assert.Error(t, err, scheme)
	}
}

func voter(id cluster.ID, peerURL string, clientURLs ...string) cluster.Seen {
	return cluster.Seen{ID: id, PeerURLs: strings.Fields(peerURL), ClientURLs: clientURLs}
}

func TestVotersRequireTLSUnlessOneServesOtherHostsWithoutIt(t *testing.T) {
	const securePeer, plainPeer, local = "https://a:2380", "http://a:2380", "http://127.0.0.1:2379"
	reached := voter(1, securePeer, local)
	reached.Target.Known = []string{"http://a:2379"}
	for name, tc := range map[string]struct {
		voters       []cluster.Seen
		client, peer bool
	}{
		"https":                     {[]cluster.Seen{voter(1, securePeer, "https://a:2379")}, true, true},
		"https only for clients":    {[]cluster.Seen{voter(1, plainPeer, "https://a:2379")}, true, false},
		"http on localhost too":     {[]cluster.Seen{voter(1, securePeer, "https://a:2379", local)}, true, true},
		"one voter has http":        {[]cluster.Seen{voter(1, securePeer, "https://a:2379"), voter(2, plainPeer, "http://b:2379")}, false, false},
		"only local clients":        {[]cluster.Seen{voter(1, securePeer, local)}, true, true},
		"local clients without TLS": {[]cluster.Seen{voter(1, plainPeer, local)}, false, false},
		"reached on the network":    {[]cluster.Seen{reached}, false, true},
		"not started":               {[]cluster.Seen{voter(1, securePeer)}, false, true},
		"no voters":                 {nil, false, false},
	} {
		voters := openport.Voters{All: tc.voters}
		assert.Equal(t, tc.client, voters.RequireTLS(openport.Client), "%s: clients", name)
		assert.Equal(t, tc.peer, voters.RequireTLS(openport.Peer), "%s: peers", name)
	}
}

func TestListenerIsComparedWithSamePortOnVotersHosts(t *testing.T) {
	t.Parallel()
	const anyPort = voterHost + ":0"
	protected, open := tlsAt(t, anyPort, tls.RequireAnyClientCert), tlsAt(t, anyPort, tls.NoClientCert)
	down, plain := "https://"+unusedAddress(t), plainAt(t, anyPort)
	elsewhere := tlsAt(t, otherVoterHost+":0", tls.RequireAnyClientCert)
	unused, firewalled := "http://"+unusedAddress(t), "http://"+hung(t, anyPort).Addr().String()
	with := func(clientURLs ...string) (voters openport.Voters) {
		for i, url := range clientURLs {
			voters.All = append(voters.All, voter(cluster.ID(i+1), "", url))
		}
		return voters
	}
	for name, tc := range map[string]struct {
		voters   openport.Voters
		listener string // the member has this port on its own host
		want     openport.Access
	}{
		"voter has the http listener":     {with(protected), plain, openport.Open},
		"one of two voters has it":        {with(elsewhere, protected), plain, openport.Open},
		"voter lacks it":                  {with(protected), unused, openport.Protected},
		"voter without a CA lacks it":     {with(open), unused, openport.Protected},
		"voter has TLS on that port":      {with(protected), strings.Replace(protected, "https:", "http:", 1), openport.Protected},
		"voter is down":                   {with(down), unused, openport.Unknown},
		"one of two voters is down":       {with(down, elsewhere), unused, openport.Protected},
		"firewall hides that port":        {with(protected), firewalled, openport.Unknown},
		"only the leaving voter has it":   {openport.Voters{All: with(protected, elsewhere).All, Leaving: 1}, plain, openport.Protected},
		"voter requires a certificate":    {with(protected), down, openport.Protected},
		"one voter requires none":         {with(elsewhere, open), down, openport.Open},
		"only its proxy requires one":     {with(protected), open, openport.Open},
		"no voter responds":               {with(down), down, openport.Unknown},
		"voters serve only local clients": {with("http://127.0.0.1:1"), down, openport.Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := tc.voters.AccessLike(t.Context(), openport.Client, strings.Replace(tc.listener, voterHost, memberHost, 1))
			assert.Equal(t, tc.want, got, err)
			assert.Equal(t, tc.want == openport.Unknown, err != nil, err)
		})
	}
}

func TestCheckServingFailsOnlyIfMemberIsOpenAndVotersAreProtected(t *testing.T) {
	open, protected := tlsAt(t, memberHost+":0", tls.NoClientCert), tlsAt(t, memberHost+":0", tls.RequireAnyClientCert)
	openVoter, protectedVoter := tlsAt(t, voterHost+":0", tls.NoClientCert), tlsAt(t, voterHost+":0", tls.RequireAnyClientCert)
	noWarning := func(warning error) { t.Errorf("warning: %v", warning) }
	for name, tc := range map[string]struct {
		clientURL, peerURL, voterURL string
		fails                        bool
	}{
		"open client port":    {open, protected, protectedVoter, true},
		"open peer port":      {protected, open, protectedVoter, true},
		"protected":           {protected, protected, protectedVoter, false},
		"a voter is open too": {open, open, openVoter, false},
		"the voter is down":   {open, open, "https://" + unusedAddress(t), false},
		"nothing listens":     {"https://" + unusedAddress(t), protected, protectedVoter, false},
	} {
		own := voter(2, tc.peerURL, tc.clientURL)
		voters := openport.Voters{All: []cluster.Seen{voter(1, tc.voterURL, tc.voterURL), own}, Leaving: own.ID}
		if err := voters.CheckServing(t.Context(), own.Member, noWarning); tc.fails {
			assert.ErrorIs(t, err, openport.Err, name)
			assert.ErrorContains(t, err, open, name)
		} else {
			assert.NoError(t, err, name)
		}
	}
	assert.NoError(t, openport.Voters{}.CheckServing(t.Context(), voter(2, open, open).Member, noWarning), "no voters")

	twoURLs := voter(2, protected, open, "https://"+hung(t, memberHost+":0").Addr().String())
	openVoters := openport.Voters{All: []cluster.Seen{voter(1, protectedVoter, openVoter)}}
	assert.NoError(t, openVoters.CheckServing(t.Context(), twoURLs.Member, noWarning), "one URL is open like a voter's")
}

func TestCheckServingOfUnreachableMemberWarnsAndLeavesTimeForCaller(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	url := "https://" + hung(t, memberHost+":0").Addr().String()
	own := voter(2, url, url)
	var warning error
	assert.NoError(t, openport.Voters{All: []cluster.Seen{own}}.CheckServing(ctx, own.Member, func(err error) { warning = err }))
	assert.ErrorContains(t, warning, "cannot check whether this member's server requires a certificate: "+url)
	assert.NoError(t, ctx.Err())
}
