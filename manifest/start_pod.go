package manifest

import (
	"context"
	"errors"
	"maps"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// StaticPodStart returns a start hook for [member.Config] that writes the static pod of spec to
// path. path must be in the directory that the kubelet watches.
//
// The hook overwrites manual changes; see [EditStart] for hand-maintained files. It leaves an
// identical file untouched, so that the pod keeps running. The member ID is in an annotation, so a
// new ID restarts the pod. Once the member has data, the file keeps its initial cluster, unless the
// member's name or peer URLs have changed.
func StaticPodStart(path string, spec Spec) func(context.Context, member.StartSpec) error {
	return spec.renderedAt(StaticPod, path, nil).start
}

// StaticPodStop is the stop hook that belongs to [StaticPodStart]: it removes
// the file, and the kubelet stops the pod soon after. It does not wait for that;
// [DataDir.Archive] does. A missing file is ignored. If the library calls
// the hook, a file that starts another member than the removed one is kept.
func StaticPodStop(path string) func(context.Context) error {
	return guardStop(StaticPod, path, func(context.Context) error {
		return errors.Join(atomicfile.Remove(sealingName(path)), atomicfile.Remove(path))
	})
}

// annotated returns a copy of p with an additional annotation.
func (p Pod) annotated(key, value string) Pod {
	all := maps.Clone(p.Annotations)
	if all == nil {
		all = map[string]string{}
	}
	all[key] = value
	p.Annotations = all
	return p
}
