package hostfile

import (
	"context"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/version"
)

// Restorable is a [File] for a program that replaces the server's data. The etcdjoin command uses it.
type Restorable interface {
	// Installation describes how m would run on this host. It changes nothing. It fails if the settings
	// belong to another member, if etcd could not listen, or if the data could not be replaced by a rename.
	Installation(ctx context.Context, m cluster.Member) (Installation, error)
	// WriteSealed writes the sealed file of m, whose data is still missing. A stopped server stays stopped.
	WriteSealed(ctx context.Context, m cluster.Member) error
	// ReadDatabase reads a database or a snapshot. A server may be running on it.
	ReadDatabase(path string) (Database, error)
	// CommitIndex returns the last commit index that the write-ahead log in dir records.
	CommitIndex(ctx context.Context, dir string) (uint64, error)
}

// Installation holds facts from the settings of a server.
type Installation struct {
	ClientURLs      []string // advertised client URLs
	LocalClientURLs []string // client listeners, as this host dials them
	LocalPeerURLs   []string // peer listeners, as this host dials them
	ServesV2        bool     // --enable-v2
	ElectionTimeout time.Duration
	UID, GID        int // user and group of the server; -1 if unset or unknown
}

// Database describes etcd's bbolt file.
type Database struct {
	Revision int64
	Applied  uint64           // raft index of the last stored change
	Version  version.Version  // cluster version; zero if unknown
	Members  []cluster.Member // client URLs can be missing; with etcd 3.4 also members from before a restore
	Alarms   int              // number of active alarms
}
