package datadir

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strconv"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/etcdid"
	"github.com/etcdjoin/etcdjoin/manifest/internal/wal"
)

// History reports which members the data has recorded, and whether a client has written to it.
func (d Dir) History(ctx context.Context) (cluster.DataHistory, error) {
	locked := Locked(d.Database()) // first, so that the result for unlocked data includes the server's last write
	id, err := wal.Identify(d.walDir())
	if err != nil {
		return cluster.DataHistory{}, err
	}
	all, err := d.readRecords(ctx, id.MemberID)
	if err != nil {
		return cluster.DataHistory{}, err
	}
	history := cluster.DataHistory{Locked: locked}
	for _, member := range slices.Sorted(maps.Keys(all.members)) {
		urls := slices.Compact(slices.Sorted(slices.Values(all.members[member])))
		history.Members = append(history.Members, cluster.Member{ID: cluster.ID(member), PeerURLs: urls})
		if ClusterIDOf(cluster.ID(member)) == cluster.ID(id.ClusterID) {
			history.Founder = cluster.ID(member)
		}
	}
	history.NeverUsed = !all.mayBeUsed && len(all.members) == 1 && history.Founder == cluster.ID(id.MemberID)
	return history, nil
}

// ClusterIDOf returns the ID of a cluster that was created with founder as its only member.
func ClusterIDOf(founder cluster.ID) cluster.ID {
	return etcdid.Of(binary.BigEndian.AppendUint64(nil, uint64(founder)))
}

// records holds the facts that History needs from the database and the log.
type records struct {
	members   map[uint64][]string // peer URLs by member ID
	mayBeUsed bool
}

// readRecords reads the database. If that names no member besides own, it also reads the log,
// because the database can lack the changes of the last 100 ms.
func (d Dir) readRecords(ctx context.Context, own uint64) (records, error) {
	all, err := readDatabase(d.Database(), recordsIn)
	if errors.Is(err, fs.ErrNotExist) {
		all, err = records{members: map[uint64][]string{}}, nil
	}
	if err != nil {
		return all, err
	}
	for id := range all.members {
		if id != own {
			return all, nil
		}
	}
	log, err := wal.Summarize(ctx, d.walDir())
	for id, urls := range log.Members {
		all.members[id] = append(all.members[id], urls...)
	}
	all.mayBeUsed = all.mayBeUsed || log.Writes || log.Damaged || !log.FromStart
	return all, err
}

func recordsIn(r io.ReaderAt) (records, error) {
	members, err := membersIn(r)
	if err != nil {
		return records{}, err
	}
	removed, err := smallBucket(r, "members_removed")
	if err != nil {
		return records{}, err
	}
	used, err := hasClientData(r)
	if err != nil {
		return records{}, err
	}
	all := records{members: map[uint64][]string{}, mayBeUsed: used}
	for key := range removed {
		id, err := strconv.ParseUint(key, 16, 64)
		if err != nil {
			return records{}, err
		}
		all.members[id] = nil
	}
	for _, m := range members {
		all.members[uint64(m.ID)] = m.PeerURLs
	}
	return all, nil
}

// hasClientData reports whether the database has, or had, a key, lease, user or role.
func hasClientData(r io.ReaderAt) (bool, error) {
	for _, bucket := range []string{"key", "lease", "authUsers", "authRoles"} {
		if used, err := hasEntries(r, bucket); used || err != nil {
			return true, err
		}
	}
	// A compaction can empty the bucket "key". Automatic compaction also runs at revision 1, which precedes all writes.
	meta, err := smallBucket(r, "meta")
	compacted := meta["finishedCompactRev"]
	return len(compacted) >= 8 && binary.BigEndian.Uint64(compacted) > 1, err
}
