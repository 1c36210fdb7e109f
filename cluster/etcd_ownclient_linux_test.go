package cluster_test

import (
	"crypto/tls"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// The system trusts the members' certificates. ServerName is that of a load balancer; gRPC checks the URL's host instead.
func TestMetricsAreReadIfOwnClientNamesAnotherServer(t *testing.T) {
	const inChild = "ETCDJOIN_TEST_SYSTEM_CA"
	if os.Getenv(inChild) == "" { // a process reads the system's CAs only once
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), inChild+"=1", "SSL_CERT_FILE="+filepath.Join(t.TempDir(), "system.crt"))
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "etcd_server_id{server_id=\"1\"} 1\n")
	}))
	defer s.Close()
	require.NoError(t, os.WriteFile(os.Getenv("SSL_CERT_FILE"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600))
	own := etcd(t, clientv3.Config{Endpoints: []string{s.URL}, TLS: &tls.Config{ServerName: "balancer.example"}})
	client := cluster.NewClient(own, cluster.ClientConfig{})
	defer client.Close()
	_, err := client.Metrics(t.Context(), cluster.Target{ID: 1, Name: "m1", ClientURLs: []string{s.URL}})
	require.NoError(t, err)
}
