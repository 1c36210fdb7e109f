package etcdjoin

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// Join makes the etcd server with the given name and peer URL a voting member of the cluster.
// The client comes from [Dial], [cluster.NewClient] or package clustertest.
//
// Join is short for [learner.NewJoiner] followed by the joiner's Join. It blocks until the
// member is a voter and serves clients, ctx ends, or waiting cannot help. [member.ReasonOf]
// classifies its errors, and [member.Retryable] reports whether another call can help.
func Join(ctx context.Context, client cluster.Client, name, peerURL string, config member.Config) (member.Result, error) {
	if c, ok := client.(*Client); ok && c != nil && c.EtcdClient == nil {
		client = nil // NewJoiner rejects it
	}
	joiner, err := learner.NewJoiner(client, name, config)
	if err != nil {
		return member.Result{}, err
	}
	return joiner.Join(ctx, peerURL)
}
