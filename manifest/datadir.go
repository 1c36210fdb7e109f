package manifest

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/manifest/internal/wal"
	"github.com/etcdjoin/etcdjoin/member"
)

// DataDir is the data directory of one etcd server, for [member.Config]. It identifies the member
// that owns the data, and can archive the data. It reads the files of etcd 3.3 to 3.8 directly,
// without etcd's server packages or a running server.
type DataDir struct {
	// Dir is the server's --data-dir. A symbolic link here is followed.
	Dir string

	// WALDir is the server's --wal-dir. Empty means etcd's default, member/wal in Dir.
	WALDir string

	// Release is how long Archive waits for a server that still uses the data to exit. For example,
	// the kubelet stops a pod some time after its manifest is removed. Zero means one minute.
	Release time.Duration
}

var _ member.DataDir = DataDir{}

// Inspect reports what the directory contains. It only reads, and may be called while the server
// runs.
//
//   - [cluster.DataEmpty]: etcd would start here as a new member. This includes a missing
//     directory, and one with only the blank database that a refused start leaves.
//   - [cluster.DataMember]: there is a write-ahead log. The IDs come from its first records;
//     later entries are not checked. Members come from the database, which may be 100 ms
//     behind the log.
//   - [cluster.DataDamaged]: anything else, including unreadable files. Reason names the
//     file and the problem.
//
// Data without a log counts as damaged. etcd would start on it as a new member and serve it as the
// cluster's data (seen on 3.5 with another cluster's keys).
//
// Inspect returns an error only if ctx has ended or Dir is empty.
func (d DataDir) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	if err := ctx.Err(); err != nil {
		return cluster.DataInfo{}, err
	}
	if d.Dir == "" {
		return cluster.DataInfo{}, errors.New("inspect data directory: DataDir.Dir is not set")
	}
	return d.inspect(), nil
}

func (d DataDir) inspect() cluster.DataInfo {
	switch exists, err := wal.Exist(d.walDir()); {
	case err != nil:
		return damaged(err)
	case exists:
		return d.inspectLog()
	default:
		return d.inspectWithoutLog()
	}
}

// inspectLog inspects a directory that has a write-ahead log.
func (d DataDir) inspectLog() cluster.DataInfo {
	id, err := wal.Identify(d.walDir())
	if err != nil {
		return damaged(err)
	}
	snapshot, err := hasSnapshot(d.snapDir())
	if err != nil {
		return damaged(err)
	}
	return cluster.DataInfo{
		Kind:      cluster.DataMember,
		ClusterID: cluster.ID(id.ClusterID),
		MemberID:  cluster.ID(id.MemberID),
		Snapshot:  snapshot,
		Members:   listedMembers(d.database()),
	}
}

// inspectWithoutLog inspects a directory that has no write-ahead log.
func (d DataDir) inspectWithoutLog() cluster.DataInfo {
	switch used, err := usedDatabase(d.database()); {
	case err != nil:
		return damaged(err)
	case used:
		return d.missingLog(d.database())
	}
	switch snapshot, err := hasSnapshot(d.snapDir()); {
	case err != nil:
		return damaged(err)
	case snapshot:
		return d.missingLog(d.snapDir())
	}
	return cluster.DataInfo{Kind: cluster.DataEmpty}
}

func (d DataDir) missingLog(data string) cluster.DataInfo {
	return damaged(errors.New(data + " holds data, but there is no write-ahead log in " + d.walDir() +
		": etcd would start as a new member and serve this old data. " +
		"Next: set WALDir if the log is elsewhere, otherwise move the data away"))
}

func damaged(err error) cluster.DataInfo {
	return cluster.DataInfo{Kind: cluster.DataDamaged, Reason: err.Error()}
}

// hasSnapshot reports whether dir contains a raft snapshot.
func hasSnapshot(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".snap") {
			return true, nil
		}
	}
	return false, err
}

// The layout of a data directory has been the same since etcd 2.1.

func (d DataDir) memberDir() string { return filepath.Join(d.Dir, "member") }
func (d DataDir) snapDir() string   { return filepath.Join(d.memberDir(), "snap") }
func (d DataDir) database() string  { return filepath.Join(d.snapDir(), "db") }

func (d DataDir) walDir() string {
	if d.WALDir != "" {
		return filepath.Clean(d.WALDir)
	}
	return filepath.Join(d.memberDir(), "wal")
}
