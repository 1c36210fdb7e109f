package manifest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestRejoinIsRefusedOnlyIfPeerCertificateIsEvidentlyForAnotherAddress(t *testing.T) {
	proxy := httptest.NewTLSServer(http.NotFoundHandler())
	defer proxy.Close()
	free, release := occupiedURL(t)
	release()
	free = strings.Replace(free, "http:", "https:", 1)
	for name, tc := range map[string]struct {
		address, peerURL, listener string
		refuses                    bool
	}{
		"other address":         {"10.0.0.9", free, free, true},
		"wildcard listener":     {"10.0.0.9", free, strings.Replace(free, "127.0.0.1", "0.0.0.0", 1), true},
		"own address":           {"127.0.0.1", free, free, false},
		"only localhost":        {"::1", free, free, false},
		"proxy on another port": {"10.0.0.9", free, "https://127.0.0.1:1", false},
		"proxy that responds":   {"10.0.0.9", proxy.URL, proxy.URL, false},
	} {
		spec := hookSpec(t)
		spec.PeerTLS, spec.ListenPeerURLs = selfSignedFiles(t, tc.address, time.Hour), []string{tc.listener}
		config, m := successionHosts(t)["config file"](spec), cluster.Member{Name: "m2", PeerURLs: []string{tc.peerURL}}
		assert.NoError(t, config.MayAdd(t.Context(), m), "%s: an ordinary add removes no voter", name)
		err := config.MayAdd(hostfile.With(t.Context(), func(c *hostfile.CheckCall) { c.Rejoins = true }), m)
		if tc.refuses {
			assert.Regexp(t, "may belong to another host.*lacks the address of", err, name)
			assert.False(t, member.Retryable(err), name)
		} else {
			assert.NoError(t, err, name)
		}
	}
}
