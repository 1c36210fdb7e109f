package manifest

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func TestTakeoverIsRefusedOnlyIfNewServerWouldPresentRejectedCertificate(t *testing.T) {
	presented, renewed := selfSignedFiles(t, "127.0.0.1", time.Hour), selfSignedFiles(t, "127.0.0.1", time.Hour)
	pair, err := tls.LoadX509KeyPair(presented.CertFile, presented.KeyFile)
	require.NoError(t, err)
	running := httptest.NewUnstartedServer(nil)
	running.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	running.Config.ErrorLog = log.New(io.Discard, "", 0)
	running.StartTLS()
	defer running.Close()

	untrusted := errors.New("x509: certificate signed by unknown authority")
	for name, tc := range map[string]struct {
		files     TLS
		clientURL string
		oldErr    error
		refuses   bool
	}{
		"same certificate":            {presented, running.URL, untrusted, true},
		"same certificate, new port":  {presented, "https://127.0.0.1:1", untrusted, true},
		"accepted certificate":        {presented, running.URL, nil, false},
		"renewed certificate":         {renewed, running.URL, untrusted, false},
		"new host name":               {presented, "https://localhost:1", untrusted, false},
		"no TLS":                      {presented, "http://127.0.0.1:1", untrusted, false},
		"rejected client certificate": {presented, running.URL, errors.New("remote error: tls: bad certificate"), false},
	} {
		m := cluster.Member{ID: 2, ClientURLs: []string{running.URL}}
		next := hostSettings{spec: Spec{ClientTLS: tc.files, AdvertiseClientURLs: []string{tc.clientURL}, AdvertisePeerURLs: []string{"https://127.0.0.1:2380"}}}
		err := next.checkClientPort(t.Context(), cluster.Seen{Member: m, Target: cluster.Target{Member: m}, Err: tc.oldErr})
		assert.Equal(t, tc.refuses, err != nil, "%s: %v", name, err)
	}
}
