// Package lostdb lets manifest.DataDir report that a restored member has lost its database. With a separate WAL
// directory, etcd 3.4 to 3.6 would rebuild that database from the log, and serve without the restored keys. etcd 3.7 exits.
//
// For [cluster.DataInfo], such data is still that of its member, so that Replace can archive it. The loss is passed in
// the context of Inspect instead, and so also passes through a program's wrapper of manifest.DataDir.
package lostdb

import (
	"context"
	"sync/atomic"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Loss describes a member whose log begins with a restore, and whose database is missing or empty.
type Loss struct {
	Database            string // its path
	ClusterID, MemberID cluster.ID
}

// Refusal returns the error for a start on that data; nil if l is nil.
func (l *Loss) Refusal() error {
	if l == nil {
		return nil
	}
	return reason.WithHint(reason.Wrapf(reason.ErrDataDamaged, "%s is missing or empty, and the log begins with a restore: "+
		"etcd would exit, or serve without the restored keys", l.Database), reason.ReplaceDamaged)
}

type key struct{}

// Collect returns a context for one call of Inspect. lossOf takes the result of that call, and returns the reported
// loss; nil if there is none, or if a wrapper has returned other data. A member list shows that those have a database.
func Collect(ctx context.Context) (_ context.Context, lossOf func(cluster.DataInfo) *Loss) {
	reported := new(atomic.Pointer[Loss]) // a hook can outlast its call
	return context.WithValue(ctx, key{}, reported), func(data cluster.DataInfo) *Loss {
		l := reported.Load()
		if l == nil || l.ClusterID != data.ClusterID || l.MemberID != data.MemberID || len(data.Members) > 0 {
			return nil
		}
		return l
	}
}

// Report passes l to the caller of Inspect. It does nothing unless ctx comes from Collect.
func Report(ctx context.Context, l Loss) {
	if reported, collects := ctx.Value(key{}).(*atomic.Pointer[Loss]); collects {
		reported.Store(&l)
	}
}
