package cluster

import (
	"context"
	"time"
)

// endpointTimeout is what zero means.
const endpointTimeout = 2 * time.Second

// Reach is what a [Client] knows of how its members are reached, beyond asking them.
type Reach struct {
	// EndpointTimeout bounds one read of one endpoint. Zero: 2 s.
	EndpointTimeout time.Duration
	// ClusterID is the cluster that is meant; 0: whichever answers.
	ClusterID ID
	// Alive is the host's own word on a member that cannot be dialled. Nil: such a
	// member is unknown.
	Alive func(context.Context, Member) (Liveness, error)
	// Peer says whether reads through a member use its peer port.
	Peer PeerAccess
}
