// Package ownclient joins a member through your own clientv3.Client. Copy this file into your program.
package ownclient

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// joinCluster adds this host to the cluster through your etcd client. Call it again after a failure and at every boot.
func joinCluster(ctx context.Context, etcd *clientv3.Client, name, peerURL string, config member.Config) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	client := cluster.NewClient(etcd, cluster.ClientConfig{}) // with TLS, set PeerTLS here
	defer client.Close()                                      // leaves your own client open
	joiner, err := learner.NewJoiner(client, name, config)
	if err != nil {
		return err
	}
	_, err = joiner.Join(ctx, peerURL)
	return err
}
