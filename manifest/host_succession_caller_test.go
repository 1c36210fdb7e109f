package manifest

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
