package main

import (
	"context"
	"log/slog"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// joinCluster joins with your etcd client and your own hook. start launches etcd with the values of its argument.
// The comment of member.Config.Start lists the duties of that hook.
//
// release is the etcd release that start launches. Read it before each call: from the binary with
// manifest.Process.Version, or from an image's tag with version.Parse.
//
// If etcd exits at once, this function waits five minutes. Set Config.Exited to get etcd's error immediately,
// as ownhooks.go does.
func joinCluster(ctx context.Context, etcd *clientv3.Client,
	name, peerURL, dataDir string, release version.Version,
	start func(member.StartSpec) error) error {
	client := cluster.NewClient(etcd, cluster.ClientConfig{})
	defer client.Close()
	config := member.Config{
		ServerVersion: release,
		Logger:        slog.Default(),
		DataDir:       manifest.DataDir{Dir: dataDir}, // detects lost data
		Start: func(_ context.Context, s member.StartSpec) error {
			return start(s)
		},
	}
	joiner, err := learner.NewJoiner(client, name, config) // a LearnerJoiner
	if err != nil {
		return err
	}
	_, err = joiner.Join(ctx, peerURL)
	return err
}
