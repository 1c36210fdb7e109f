package main

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// joinWithEither joins as a learner, or adds a voter directly. The README shows its body.
func joinWithEither(ctx context.Context, client cluster.Client, peerURL string, config member.Config, asLearner bool) (err error) {
	var joiner member.Joiner
	if asLearner {
		joiner, err = learner.NewJoiner(client, "node-3", config) // a LearnerJoiner
	} else {
		joiner, err = member.NewVotingJoiner(client, "node-3", config) // adds a voter directly
	}
	if err != nil {
		return err
	}
	_, err = joiner.Join(ctx, peerURL)
	return err
}
