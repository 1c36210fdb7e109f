package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/manifest/internal/wal"
)

// MayWriteBlankLog reports whether the directory is empty, and etcd can certainly use the files of [Dir.WriteBlankLog].
// Those belong to this program's user. If another user owns the directory or may write to it, etcd may run as that user.
func (d Dir) MayWriteBlankLog() bool {
	if d.Dir == "" || d.WALDir != "" || d.inspect().Kind != cluster.DataEmpty || Locked(d.Database()) {
		return false
	}
	if d.checkRenames() != nil || d.MissingMount() != "" {
		return false
	}
	info, err := os.Stat(d.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return os.Geteuid() == 0 // the kubelet would create it for root
	}
	return err == nil && atomicfile.OwnedByUser(info) && info.Mode()&0o022 == 0
}

// WasUsed reports whether a server was started here. Even a refused start leaves the directory member, and an archive keeps that name.
func (d Dir) WasUsed() bool {
	entries, _ := os.ReadDir(d.Dir) // a missing directory is unused
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), "member") })
}

// WriteBlankLog lets etcd start as this member, whatever its initial cluster is. That member must never have run.
// The log appears in one step, and never replaces another one.
func (d Dir) WriteBlankLog(clusterID, memberID cluster.ID) error {
	if err := createSynced(d.memberDir()); err != nil {
		return err
	}
	unfinished, err := os.MkdirTemp(d.memberDir(), "blank-") // etcd ignores it after a crash
	if err != nil {
		return err
	}
	defer os.RemoveAll(unfinished) //nolint:errcheck // see above
	if err := wal.WriteBlank(unfinished, wal.Identity{ClusterID: uint64(clusterID), MemberID: uint64(memberID)}); err != nil {
		return err
	}
	if err := os.Rename(unfinished, d.walDir()); err != nil {
		return err
	}
	return atomicfile.SyncDir(d.memberDir())
}

// createSynced creates dir and its parents, so that they survive a power cut.
func createSynced(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(dir)
	return cmp.Or(createSynced(parent), os.MkdirAll(dir, 0o700), atomicfile.SyncDir(parent))
}

// IsBlank reports whether the data, a result of [Dir.Inspect], is only a log from [Dir.WriteBlankLog].
func (d Dir) IsBlank(data cluster.DataInfo) bool {
	return data.Kind == cluster.DataMember && wal.IsBlank(d.walDir(), wal.Identity{ClusterID: uint64(data.ClusterID), MemberID: uint64(data.MemberID)})
}

// hasUnusedBlankLog reports whether the log is blank, and no server has run on it.
func (d Dir) hasUnusedBlankLog() bool {
	used, err := usedDatabase(d.Database())
	return err == nil && !used && d.IsBlank(d.inspect())
}

func (d Dir) deleteLog() error {
	return cmp.Or(os.RemoveAll(d.walDir()), atomicfile.SyncDir(filepath.Dir(d.walDir())))
}
