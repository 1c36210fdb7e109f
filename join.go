package etcdjoin

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// Join makes the etcd server with the given name and peer URL a voting member of the cluster. It adds
// the member as a learner, calls config.Start, and promotes the learner right after it has served a
// linearizable read.
//
// The client comes from [Dial], [cluster.NewClient] or package clustertest. name is the server's
// --name, and peerURL may be a comma-separated list. Package [github.com/etcdjoin/etcdjoin/manifest]
// returns a config with ready-made hooks; add a Logger to it.
//
// Join blocks until the member is a voter and serves clients, ctx ends, or waiting cannot help. Most
// waits end after config.StallTimeout without progress. Others end only with ctx, so give it a deadline.
//
// If this host cannot reach the new voter's client port, Join accepts a response on its peer port, and reports that.
//
// If peerURL is listed as a voter that has never started, Join removes it and adds it again as a learner. With
// config.State, it also removes the learner that an earlier call has added at a former address.
//
// Call Join again after a failure or crash, and at every boot: it does only what is missing. A restart
// without a quorum needs config.DataDir, which the ready-made configs set.
//
// After a failure, config.OnFailure decides whether the learner is removed. That clean-up can take
// config.UndoWithin, even if ctx has ended. An invalid client, name or config results in a
// [*member.InputError]. Every other error is a [*member.JoinError], which reports what was changed and
// what to do next. [member.ReasonOf] classifies the errors, and [member.Retryable] reports whether
// another call can help.
//
// Join is short for [learner.NewJoiner] followed by the joiner's Join. Use that joiner to plan, abort
// or replace, or to join in steps.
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
