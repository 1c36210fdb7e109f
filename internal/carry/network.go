package carry

import (
	"context"

	"github.com/etcdjoin/etcdjoin/internal/sockets"
)

// Lookup returns the IP addresses of a host name.
type Lookup func(ctx context.Context, host string) (addresses []string, err error)

// Network is carried by a cluster.Reach. It describes how the client uses this host's network.
type Network struct {
	// Lookup resolves names as the client does; nil if the client may do that in its own way, as a tunnel or an
	// in-memory cluster does.
	Lookup Lookup
	// Endpoints returns the client's configured endpoints; nil if they are unknown.
	Endpoints func() []string
	// HasCertificate is true if the client is known to present a certificate at client ports.
	HasCertificate bool
	// HasPassword is true if the client logs in with a password.
	HasPassword bool
	// InMemory is true if the client uses no network.
	InMemory bool
	// PeerPort simulates this host's sockets in a test; otherwise nil.
	PeerPort func() sockets.Port
}
