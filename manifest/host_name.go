package manifest

import (
	"cmp"
	"context"
	"reflect"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/ask"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// Name implements [hostfile.File].
func (h *hostFile) Name() string {
	now, _ := h.currentSettings() // an unreadable file has no name
	return now.spec.Name
}

// keepsName reports whether a voter runs from the file, and the settings next would change only its name.
// It then warns, because a mistyped name is more likely than a wish to rename a running member.
func (h *hostFile) keepsName(ctx context.Context, start member.StartSpec, next hostSettings) bool {
	own, _ := ask.Find(cluster.List{Members: start.Members}, start.MemberID)
	if !hostfile.CallOf(ctx).KeepsMember || own.Learner {
		return false
	}
	now, err := h.currentSettings()
	if err != nil || now.own().Name == start.Name || !onlyNameDiffers(now.spec, next.spec) {
		return false
	}
	if !h.runs(now) {
		return false
	}
	data, _ := now.dataDir().Inspect(ctx) // unreadable data names no member
	saved, _ := ask.Find(cluster.List{Members: data.Members}, start.MemberID)
	name := cmp.Or(saved.Name, now.own().Name) // the name in the file can be a variable
	if data.MemberID != start.MemberID || name == start.Name {
		return false
	}
	hostfile.Warn(ctx, decide.KeptName(name, start.Name))
	return true
}

// onlyNameDiffers also ignores the initial cluster and its state, because etcd does so if it has data.
func onlyNameDiffers(a, b Spec) bool {
	b.Name = a.Name
	b.InitialCluster = a.InitialCluster
	b.InitialClusterState = a.InitialClusterState
	b.view = a.view
	return reflect.DeepEqual(a, b)
}
