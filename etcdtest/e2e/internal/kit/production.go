package kit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// OnlyGRPC moves HTTP from the advertised client port to another port, as k3s does.
func OnlyGRPC(scheme string) etcdtest.ServerOption {
	return etcdtest.WithArgs("--listen-client-http-urls=" + scheme + "://127.0.0.1:0")
}

// RootClient enables authentication on a cluster with TLS, and returns a client that logs in as root. The
// cluster's other clients keep working, because the name in their certificate gets the root role.
func RootClient(t *testing.T, c *etcdtest.Cluster, servers ...*etcdtest.Server) *clientv3.Client {
	t.Helper()
	const commonName = "etcdtest client"
	ctx := Within(t, time.Minute)
	_, err := c.Client().UserAddWithOptions(ctx, commonName, "", &clientv3.UserAddOptions{NoPassword: true})
	require.NoError(t, err)
	_, err = c.Client().UserGrantRole(ctx, commonName, "root")
	require.NoError(t, err)
	EnableAuth(t, c)
	config := clientv3.Config{TLS: c.ClientTLS(), Username: "root", Password: "secret of root"}
	for _, s := range servers {
		config.Endpoints = append(config.Endpoints, s.ClientURL)
	}
	return Dial(t, config)
}
