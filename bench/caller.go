package main

import (
	"context"
	"io"
	"net/http"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// A caller is the host on which a method runs, with its connections to the cluster.
type caller struct {
	cluster   *etcdtest.Cluster
	endpoints []string
	etcd      *clientv3.Client
	config    cluster.ClientConfig // of the library
	// The oracle's clients for peer ports and client ports. Their timeout limits the read before a promotion.
	peerPorts, clientPorts *http.Client
}

// loopback is the client for servers on this machine.
var loopback = &http.Client{Timeout: 250 * time.Millisecond}

// nearby returns a caller that reaches all servers directly and without TLS.
func nearby(c *etcdtest.Cluster) caller {
	return caller{cluster: c, endpoints: c.Endpoints(), etcd: c.Client(), peerPorts: loopback, clientPorts: loopback}
}

// get returns the body of a successful response; otherwise "".
func get(ctx context.Context, web *http.Client, url string) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return ""
	}
	resp, err := web.Do(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return ""
	}
	return string(body)
}
