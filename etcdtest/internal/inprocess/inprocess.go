// Package inprocess connects package etcdtest with package embedded, so that etcdtest
// compiles without etcd's server packages.
package inprocess

import (
	"io"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

// Start starts a server in this process and does not wait for it. It is nil unless package
// embedded is imported.
var Start func(Settings) (Server, error)

// Settings describe one start of a server.
type Settings struct {
	Name, Dir                                  string
	InitialCluster, ClusterState, ClusterToken string
	ListenPeerURL, ListenClientURL, MetricsURL string
	AdvertisePeerURLs, AdvertiseClientURLs     []string
	ClientTLS, PeerTLS                         transport.TLSInfo

	Quota      int64
	Election   time.Duration
	Fsync      bool
	BcryptCost uint
	Changes    []any // each is a func(*embed.Config)

	Log       io.Writer
	AwaitFree func(address string) // waits until a closed port can be used again
}

// Server is one run of a server in this process.
type Server interface {
	// Stop begins a clean shutdown.
	Stop()
	// Kill begins a shutdown that neither waits for clients nor transfers leadership.
	Kill()
	// Done is closed when the server has ended.
	Done() <-chan struct{}
	// Err returns the error that ended the server. It is valid after Done is closed.
	Err() error
	// Leader returns the IDs of the server and of its leader.
	Leader() (self, leader uint64, err error)
}
