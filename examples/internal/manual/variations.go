package manual

import (
	"crypto/tls"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
)

// This file has the code of docs/usage.md for other ways to connect.

func ClientWithPassword(endpoints []string, password string) (*etcdjoin.Client, error) {
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{
		Endpoints: endpoints, Username: "root", Password: password,
	})
	return client, err
}

func clientWithPeerTLS(etcd *clientv3.Client, peerTLS *tls.Config) *cluster.EtcdClient {
	client := cluster.NewClient(etcd, cluster.ClientConfig{PeerTLS: peerTLS})
	return client
}
