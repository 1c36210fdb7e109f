package installer

import (
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func NewJoiner(gates string, client cluster.Client, name string, config member.Config) (member.Joiner, error) {
	gate, _ := learner.NewFeatureGate(learner.Beta) // on by default; only an unknown stage is an error
	if err := gate.Set(gates); err != nil {
		return nil, err
	}
	// Returns a LearnerJoiner. With "EtcdLearnerMode=false", it returns a VotingJoiner and always sets
	// Config.AcceptNoMargin: the add then proceeds even if a failure of the new voter would cost the quorum.
	return gate.NewJoiner(client, name, config)
}
