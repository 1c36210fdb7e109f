package main

import (
	"context"
	"crypto/tls"
	"log/slog"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// joinWithOwnClient joins with your etcd client and your own hook. start must launch etcd with the given
// --initial-cluster and with --initial-cluster-state=existing, and leave a server alone that already runs with them.
//
// clientTLS is the TLS configuration of your etcd client, and peerTLS has a peer certificate of this host.
// Both are nil for a cluster without TLS.
//
// If etcd exits at once, this function waits five minutes. Set Config.Exited to get etcd's error immediately.
func joinWithOwnClient(
	ctx context.Context, etcd *clientv3.Client, clientTLS, peerTLS *tls.Config,
	name, peerURL, dataDir string, start func(initialCluster string) error,
) (member.Result, error) {
	client := cluster.NewClient(etcd, cluster.ClientConfig{ClientTLS: clientTLS, PeerTLS: peerTLS})
	defer client.Close()
	joiner, err := learner.NewJoiner(client, name, member.Config{ // a LearnerJoiner, which implements member.Joiner
		Logger:  slog.Default(),                 // shows each step, and the reason for each wait
		DataDir: manifest.DataDir{Dir: dataDir}, // detects lost data, and allows a restart after a power cut
		Start:   func(_ context.Context, s member.StartSpec) error { return start(s.InitialCluster) },
	})
	if err != nil {
		return member.Result{}, err
	}
	return joiner.Join(ctx, peerURL)
}
