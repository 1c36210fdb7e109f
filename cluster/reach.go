package cluster

import (
	"context"
	"time"
)

// endpointTimeout is the default of EndpointTimeout.
const endpointTimeout = 2 * time.Second

// Reach holds the connection settings of a [Client].
type Reach struct {
	// EndpointTimeout limits each read from an endpoint. Default: 2 s.
	EndpointTimeout time.Duration
	// ClusterID is the expected cluster ID; 0 accepts any.
	ClusterID ID
	// Alive reports the liveness of an unreachable member, see [ClientConfig]. If nil, that
	// liveness is Unknown.
	Alive func(context.Context, Member) (Liveness, error)
	// Peer says whether reads through a member use its peer port.
	Peer PeerAccess
}
