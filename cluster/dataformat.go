package cluster

import (
	"context"

	"github.com/etcdjoin/etcdjoin/version"
)

// DataFormat describes what an etcd release must support to start on a data directory.
// The zero value excludes no release.
type DataFormat struct {
	// Oldest is the oldest minor release that accepts the database; zero if the database
	// does not record one, as before etcd 3.6.
	Oldest version.Version
	// V2Publish is true if the log after the last snapshot has entries with which etcd 3.5
	// and older publish member names and the cluster version.
	V2Publish bool
	// V2Requests is true if the log after the last snapshot has other v2 requests.
	V2Requests bool
}

// FormatReader is an optional interface of a member.DataDir. It lets a join refuse to
// restart a member with a release that cannot read its data.
type FormatReader interface {
	// Format may read the whole write-ahead log. It is called only before a restart.
	// An error does not prevent the restart.
	Format(context.Context) (DataFormat, error)
}
