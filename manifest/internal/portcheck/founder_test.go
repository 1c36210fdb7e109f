package portcheck

import (
	"cmp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestFounderIsRefusedOnlyIfItAdmitsClientsThatItsCallerExpectsToKeepOut(t *testing.T) {
	const plain, secure, otherHost = "http://10.0.0.1:2379", "https://10.0.0.1:2379", "https://10.0.0.2:2379"
	withoutCA, withCA := TLS{CertFile: "/node.crt"}, TLS{CertFile: "/node.crt", TrustedCAFile: "/ca.crt"}
	for name, tc := range map[string]struct {
		urls, listen, endpoint string
		client, peer           TLS
		certificate, password  bool
		refusal                string
	}{
		"a lost client TLS":          {urls: plain, endpoint: secure, peer: withCA, refusal: "expects TLS"},
		"an upper-case scheme":       {urls: plain, endpoint: "HTTPS://10.0.0.1:2379/", refusal: "expects TLS"},
		"no CA":                      {urls: secure, endpoint: secure, client: withoutCA, peer: withoutCA, certificate: true, refusal: "presents a certificate"},
		"no TLS":                     {urls: plain, endpoint: plain, certificate: true},
		"a proxy on another host":    {urls: plain, endpoint: otherHost, certificate: true},
		"a proxy before the port":    {urls: secure, listen: "http://127.0.0.1:2378", endpoint: secure, certificate: true},
		"both schemes":               {urls: plain + "," + secure, endpoint: secure, client: withCA, certificate: true},
		"mutual TLS":                 {urls: secure, endpoint: secure, client: withCA, peer: withCA, certificate: true},
		"no client CA":               {urls: secure, endpoint: secure, client: withoutCA, peer: withCA, certificate: true, refusal: "connect to the client port without"},
		"no peer CA":                 {urls: secure, endpoint: secure, client: withCA, peer: withoutCA, certificate: true, refusal: "use peer-auto-tls"},
		"a password, and no CA":      {urls: secure, endpoint: secure, client: withoutCA, peer: withoutCA, certificate: true, password: true, refusal: "any client at https://10.0.0.1:2380"},
		"a password for clients":     {urls: secure, endpoint: secure, client: withoutCA, peer: withCA, certificate: true, password: true},
		"auto-tls for clients":       {urls: secure, endpoint: secure, client: TLS{Auto: true}, peer: withCA, certificate: true, refusal: "any client at " + secure},
		"auto-tls for peers":         {urls: secure, endpoint: secure, client: withCA, peer: TLS{Auto: true}, certificate: true},
		"the system's CAs":           {urls: secure, endpoint: secure, client: TLS{CertFile: "/node.crt", ClientCertAuth: true}, certificate: true},
		"a client without any":       {urls: secure, endpoint: secure, client: withoutCA},
		"a certificate for any host": {urls: secure, endpoint: otherHost, client: withoutCA, certificate: true},
	} {
		peer := []string{"https://10.0.0.1:2380"}
		s := Server{
			PeerURLs: peer, ListenPeer: peer, ClientURLs: strings.Split(tc.urls, ","), ListenClient: strings.Split(cmp.Or(tc.listen, tc.urls), ","),
			ClientTLS: tc.client, PeerTLS: tc.peer,
		}
		if err := s.CheckFounder(&Founder{Endpoints: []string{tc.endpoint}, HasCertificate: tc.certificate, HasPassword: tc.password}); tc.refusal == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, tc.refusal, name)
		}
	}
}
