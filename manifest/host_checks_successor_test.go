package manifest

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/tlsfiles"
)

func TestSuccessionIsRefusedOnlyIfTLSFailsBetweenCallerAndNewClientPort(t *testing.T) {
	const own = "https://127.0.0.1:2379"
	old, next := selfSignedFiles(t, "127.0.0.1", time.Hour), selfSignedFiles(t, "127.0.0.1", time.Hour)
	expired, elsewhere := selfSignedFiles(t, "127.0.0.1", -time.Hour), selfSignedFiles(t, "192.0.2.9", time.Hour)
	all := bundleOf(t, next, old, expired, elsewhere)
	bundle, err := os.ReadFile(all)
	require.NoError(t, err)
	nextCA, err := os.ReadFile(next.TrustedCAFile)
	require.NoError(t, err)
	dir := dirWithFiles(t, map[string][]byte{
		"marked":  append([]byte("\ufeff"), bundle...),
		"trusted": append(bytes.ReplaceAll(bundle, []byte("CERTIFICATE"), []byte("TRUSTED CERTIFICATE")), nextCA...),
	})
	type setUp struct {
		server              TLS
		caller              tlsfiles.Files
		advertises, listens string
		peerURL             string
	}
	// lacksOldCA returns a change after which only a proxy or an unused port lets the caller succeed.
	lacksOldCA := func(advertises, listens string) func(*setUp) {
		return func(s *setUp) {
			s.server.TrustedCAFile, s.advertises, s.listens = next.TrustedCAFile, advertises, listens
		}
	}
	const lacksCA = "lacks the CA of your certificate"

	for name, tc := range map[string]struct {
		change func(*setUp)
		want   string // "" if the succession is allowed
	}{
		"server has dropped the old CA":   {lacksOldCA(own, own), lacksCA},
		"the same with a wildcard":        {lacksOldCA(own, "https://0.0.0.0:2379"), lacksCA},
		"the same with a host name":       {lacksOldCA("https://localhost:2379", own), lacksCA},
		"caller lacks the next CA":        {func(s *setUp) { s.caller.TrustedCAFile = old.TrustedCAFile }, "unknown authority"},
		"caller has no certificate":       {func(s *setUp) { s.caller.CertFile = "" }, "presents none"},
		"server's certificate expired":    {func(s *setUp) { s.server.CertFile = expired.CertFile }, "expired"},
		"server's certificate lacks host": {func(s *setUp) { s.server.CertFile = elsewhere.CertFile }, "not 127.0.0.1"},

		"both trust all CAs":             {func(*setUp) {}, ""},
		"certificate covers one URL":     {func(s *setUp) { s.advertises = "https://localhost:2379," + own }, ""},
		"server requires no certificate": {func(s *setUp) { s.caller.CertFile, s.server = "", TLS{CertFile: next.CertFile} }, ""},
		"caller uses no TLS":             {func(s *setUp) { s.caller = tlsfiles.Files{} }, ""},
		"caller's file has a mark":       {func(s *setUp) { s.caller.TrustedCAFile = dir + "/marked" }, ""},
		"server's file has other types":  {func(s *setUp) { s.server.TrustedCAFile = dir + "/trusted" }, ""},
		"server's CA file is unreadable": {func(s *setUp) { s.server.TrustedCAFile = dir + "/missing" }, ""},
		"both use the system's CAs":      {func(s *setUp) { s.server.TrustedCAFile, s.caller.TrustedCAFile = "", "" }, ""},
		"proxy on another host":          {lacksOldCA("https://198.51.100.9:2379", "https://0.0.0.0:2379"), ""},
		"proxy on another address":       {lacksOldCA("https://127.0.0.2:2379", own), ""},
		"proxy on another port":          {lacksOldCA("https://127.0.0.1:443", own), ""},
		"server has a URL without TLS":   {lacksOldCA(own+",http://127.0.0.1:4001", own+",http://127.0.0.1:4001"), ""},
		"server serves only its host":    {func(s *setUp) { s.caller.CertFile, s.peerURL = "", "https://192.0.2.1:2380" }, ""},
	} {
		s := setUp{
			server:     TLS{CertFile: next.CertFile, TrustedCAFile: all, ClientCertAuth: true},
			caller:     tlsfiles.Files{CertFile: old.CertFile, TrustedCAFile: all},
			advertises: own, listens: own, peerURL: "https://127.0.0.1:2380",
		}
		tc.change(&s)
		spec := Spec{ClientTLS: s.server, AdvertiseClientURLs: strings.Split(s.advertises, ","), ListenClientURLs: strings.Split(s.listens, ",")}
		err := hostSettings{spec: spec}.ports().CheckClientTrust(t.Context(), s.caller, []string{s.peerURL})
		if tc.want == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, tc.want, name)
		}
	}
}

// peerPortTrusting returns the URL of a server that requires a client certificate from one of the CA files.
// It presents the certificate of the first.
func peerPortTrusting(t *testing.T, maxVersion uint16, trusted ...TLS) string {
	t.Helper()
	pool := x509.NewCertPool()
	for _, files := range trusted {
		ca, err := os.ReadFile(files.TrustedCAFile)
		require.NoError(t, err)
		require.True(t, pool.AppendCertsFromPEM(ca))
	}
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	own, err := tls.LoadX509KeyPair(trusted[0].CertFile, trusted[0].KeyFile)
	require.NoError(t, err)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{own}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: pool, MaxVersion: maxVersion}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL
}

func TestSuccessionIsRefusedOnlyIfRemainingVoterRejectsNewPeerCertificate(t *testing.T) {
	old, next := selfSignedFiles(t, "127.0.0.1", time.Hour), selfSignedFiles(t, "127.0.0.1", time.Hour)
	current, stale := peerPortTrusting(t, tls.VersionTLS13, old, next), peerPortTrusting(t, tls.VersionTLS13, old)
	stopped := httptest.NewTLSServer(nil)
	stopped.Close()
	next.TrustedCAFile = bundleOf(t, old, next)
	dialsWithOld := TLS{CertFile: next.CertFile, KeyFile: next.KeyFile, ClientCertFile: old.CertFile, ClientKeyFile: old.KeyFile}

	for name, tc := range map[string]struct {
		files    TLS
		peerURLs []string // of the second voter; the first one trusts both CAs
		refuses  bool
	}{
		"voter has not read the new CA":      {next, []string{stale}, true},
		"the same with TLS 1.2":              {next, []string{peerPortTrusting(t, tls.VersionTLS12, old)}, true},
		"voter has read the new CA":          {next, []string{current}, false},
		"certificate of the old CA":          {old, []string{stale}, false},
		"client certificate of the old CA":   {dialsWithOld, []string{stale}, false},
		"another URL of the voter accepts":   {next, []string{stale, current}, false},
		"voter is unreachable":               {next, []string{stopped.URL}, false},
		"new server has no certificate file": {TLS{}, []string{stale}, false},
	} {
		voters := []cluster.Seen{
			{ID: 1, Name: "first", PeerURLs: []string{current}},
			{ID: 2, Name: "second", PeerURLs: tc.peerURLs},
		}
		err := refusalOf(t.Context(), hostSettings{spec: Spec{PeerTLS: tc.files}}.ports().CheckPeerTrust(t.Context(), voters))
		if tc.refuses {
			assert.Regexp(t, "second.* rejects that certificate", err, name)
		} else {
			assert.NoError(t, err, name)
		}
	}
}

// ownAddress returns an IPv4 address of this host that is no loopback address, or skips the test.
func ownAddress(t *testing.T) string {
	t.Helper()
	all, _ := net.InterfaceAddrs()
	for _, a := range all {
		if ip := a.(*net.IPNet).IP; ip.IsGlobalUnicast() && ip.To4() != nil {
			return ip.String()
		}
	}
	t.Skip("this host has no network address")
	return ""
}

// etcd closes the connection without an alert if the certificate lacks the address that it comes from.
func TestSuccessionIsRefusedOnlyIfVoterClosesConnectionOfCertificateForOtherAddress(t *testing.T) {
	const other, behindNAT = "203.0.113.9", "203.0.113.1"
	own := ownAddress(t)
	closingPort := func(auth tls.ClientAuthType) string {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
		server.TLS = &tls.Config{ClientAuth: auth}
		server.StartTLS()
		t.Cleanup(server.Close)
		return server.URL
	}
	copied, closes := selfSignedFiles(t, other, time.Hour), closingPort(tls.RequireAnyClientCert)
	for name, tc := range map[string]struct {
		files          TLS
		address, voter string
		refuses        bool
	}{
		"certificate of another host":    {copied, own, closes, true},
		"voter accepts each address":     {copied, own, peerPortTrusting(t, tls.VersionTLS13, copied), false},
		"proxy requests no certificate":  {copied, own, closingPort(tls.NoClientCert), false},
		"program is in another network":  {copied, behindNAT, closes, false},
		"voter stops during the request": {selfSignedFiles(t, own, time.Hour), own, closes, false},
	} {
		server := hostSettings{spec: Spec{PeerTLS: tc.files, AdvertisePeerURLs: []string{"https://" + tc.address + ":0"}}}
		voters := []cluster.Seen{{ID: 1, Name: "first", PeerURLs: []string{tc.voter}}}
		err := refusalOf(t.Context(), server.ports().CheckPeerTrust(t.Context(), voters))
		if tc.refuses {
			assert.Regexp(t, "lacks this host's peer address, and .*first.* closes its connection", err, name)
		} else {
			assert.NoError(t, err, name)
		}
	}
}

func TestSuccessionWarnsIfTrustOfRemainingVoterCannotBeChecked(t *testing.T) {
	stopped := httptest.NewTLSServer(nil)
	stopped.Close()
	voters := []cluster.Seen{{ID: 1, Name: "first", PeerURLs: []string{stopped.URL}}}
	server := hostSettings{spec: Spec{PeerTLS: selfSignedFiles(t, "127.0.0.1", time.Hour)}}
	warned := warningsDuring(t, func(ctx context.Context) {
		assert.NoError(t, refusalOf(ctx, server.ports().CheckPeerTrust(ctx, voters)))
	})
	assert.Regexp(t, "cannot check that .*first.* peer CA.*refused", warned)
}

// All peer URLs were changed to https before the first server was restarted with TLS (etcd issue 7585).
func TestSuccessionWarnsOfVoterWithPlainHTTPOnlyIfItsPeerURLHasHTTPS(t *testing.T) {
	plain := httptest.NewServer(nil)
	defer plain.Close()
	server := hostSettings{spec: Spec{PeerTLS: selfSignedFiles(t, "127.0.0.1", time.Hour)}}
	warningsAt := func(peerURL string) string {
		voters := []cluster.Seen{{ID: 1, Name: "first", PeerURLs: []string{peerURL}}}
		return warningsDuring(t, func(ctx context.Context) {
			assert.NoError(t, refusalOf(ctx, server.ports().CheckPeerTrust(ctx, voters)))
		})
	}
	assert.Regexp(t, "first.* serves plain HTTP.*Next: .*member update.*docs/procedures/changes.md", warningsAt("https://"+plain.Listener.Addr().String()))
	assert.Empty(t, warningsAt(plain.URL))
}

// bundleOf returns a file with the CAs of all arguments.
func bundleOf(t *testing.T, all ...TLS) string {
	var bundle []byte
	for _, files := range all {
		ca, err := os.ReadFile(files.TrustedCAFile)
		require.NoError(t, err)
		bundle = append(bundle, ca...)
	}
	return dirWithFiles(t, map[string][]byte{"ca": bundle}) + "/ca"
}

// The voter trusts both CAs, and still presents a certificate of the old one.
func TestSuccessionIsRefusedOnlyIfNewServerLacksCAOfRemainingVoter(t *testing.T) {
	old, next := selfSignedFiles(t, "127.0.0.1", time.Hour), selfSignedFiles(t, "127.0.0.1", time.Hour)
	voters := []cluster.Seen{{ID: 1, Name: "first", PeerURLs: []string{peerPortTrusting(t, tls.VersionTLS13, old, next)}}}
	for name, tc := range map[string]struct {
		caFile  string
		refuses bool
	}{
		"old CA is dropped too early": {next.TrustedCAFile, true},
		"both CAs":                    {bundleOf(t, next, old), false},
		"system's CAs":                {"", false},
		"file is unreadable":          {next.TrustedCAFile + ".missing", false},
	} {
		files := TLS{CertFile: next.CertFile, KeyFile: next.KeyFile, TrustedCAFile: tc.caFile}
		err := hostSettings{spec: Spec{PeerTLS: files}}.ports().CheckPeerTrust(t.Context(), voters)
		if tc.refuses {
			assert.Regexp(t, "lacks the CA of the peer certificate of .*first", err, name)
		} else {
			assert.NoError(t, err, name)
		}
	}
}
