package learner

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// Add adds a learner, unless it exists, and returns the settings to start its server with. Start
// the server, then call [Promote] without waiting until the server is ready.
// Add is short for [NewJoiner] followed by [LearnerJoiner.Add].
func Add(ctx context.Context, client cluster.Client, name, peerURL string, config member.Config) (member.StartSpec, error) {
	joiner, err := NewJoiner(client, name, config)
	if err != nil {
		return member.StartSpec{}, err
	}
	return joiner.Add(ctx, peerURL)
}
