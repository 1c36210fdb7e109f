package manifest

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/wal"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

var _ cluster.FormatReader = DataDir{}

// Format reports what an etcd release must support to start on this directory. It reads
// the whole write-ahead log and changes nothing.
func (d DataDir) Format(ctx context.Context) (cluster.DataFormat, error) {
	v2, err := wal.FindV2(ctx, d.walDir())
	if err != nil {
		return cluster.DataFormat{}, fmt.Errorf("read the format of %s: %w", d.Dir, err)
	}
	return cluster.DataFormat{Oldest: oldestRelease(d.database()), V2Publish: v2.Publish, V2Requests: v2.Requests}, nil
}

// oldestRelease returns the oldest minor release that accepts the database; zero if unknown.
// A downgrade lowers the storage and cluster versions one after the other, so the lower one is used.
func oldestRelease(path string) version.Version {
	f, err := os.Open(path)
	if err != nil {
		return version.Version{}
	}
	defer f.Close() //nolint:errcheck // it was only read
	storage, agreed := storedVersion(f, "meta", "storageVersion"), storedVersion(f, "cluster", "clusterVersion")
	if storage.IsZero() || agreed.IsZero() {
		return version.Version{}
	}
	return version.Lowest(storage, agreed)
}

// storedVersion returns the version under a key; zero if it is missing or unreadable.
func storedVersion(db io.ReaderAt, bucket, key string) version.Version {
	values, _ := smallBucket(db, bucket)
	v, _ := version.Parse(string(values[key]))
	return v
}

// checkRelease returns an error if config.ServerVersion cannot read the first member's existing data.
func checkRelease(ctx context.Context, config member.Config, start member.StartSpec) error {
	dir, ok := config.DataDir.(cluster.FormatReader)
	if !ok || config.ServerVersion.IsZero() {
		return nil
	}
	format, _ := dir.Format(ctx) // an unreadable format is accepted; etcd then reports any problem
	goal := decide.Goal{Policy: decide.Policy{ServerVersion: config.ServerVersion, AcceptHazards: config.AcceptHazards}}
	founder := cluster.Member{ID: start.MemberID, Name: start.Name, PeerURLs: start.PeerURLs}
	if err := decide.CheckFormat(decide.Case{Goal: goal}, founder, format); err != nil {
		return fmt.Errorf("%w. etcd was not started. Next: %s", err, reason.Hint(err))
	}
	return nil
}
