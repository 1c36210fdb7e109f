package manifest

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/manifest/internal/yamltext"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// A renderedPod is a pod that the start hook renders from a Spec.
type renderedPod struct{ renderedFile }

func (s Spec) renderedPod(path string) renderedPod {
	return renderedPod{renderedFile{location{StaticPod, path}, s, s.Pod.Patch != nil}}
}

func (r renderedPod) withSpec(s Spec) rendering { return s.renderedPod(r.path) }

func (r renderedPod) displacedFiles() []displacedFile {
	others, _ := findFilesOfPod(r.path, r.spec.podKey()) // otherFilesOfPod warns of unreadable files
	return mapped(append([]string{r.path}, others...), func(path string) displacedFile {
		return displacedFile{
			path:        path,
			load:        location{StaticPod, path}.load,
			fix:         "give this member its own file and its own Pod.Name",
			foreign:     !r.writtenByHooks() && r.lacksMemberID(path),
			overwritten: path == r.path,
		}
	})
}

func (r renderedPod) supervised() (all []hostSettings) {
	for _, file := range r.displacedFiles() {
		all = append(all, settingsFrom(file.load)...)
	}
	return all
}

func (r renderedPod) otherRelease(_ context.Context, now hostSettings) (_ version.Version, differs bool) {
	differs = now.spec.Pod.Image != r.spec.Pod.Image
	if !differs || !inTables(now.spec.Version) { // the tag may be a vendor's own number
		return version.Version{}, differs
	}
	return now.spec.Version, true
}

// An editedPod is an existing pod.
type editedPod struct{ editedFile }

// editedPodAt returns the host file that edits the pod at path. run may be nil.
func editedPodAt(path string, run func(context.Context, bool) error) *hostFile {
	at := location{StaticPod, path}
	return underKubelet(kubeletSupervisor{location: at, find: podMismatches(path), run: run}, editedPod{editedFile{at}})
}

func (e editedPod) filesFor(ctx context.Context, c hookCall) (service, error) {
	edit, err := e.plan(ctx, c, e.load)
	if err != nil {
		return nil, err
	}
	if !edit.isNewMember() && c.KeepsMember && e.keepsBootstrapSettings(edit.before, c.start) {
		delete(edit.values, "initial-cluster")
		delete(edit.values, "initial-cluster-state")
	}
	data, err := e.edited(ctx, edit.values, edit.port)
	if err == nil && edit.isNewMember() { // an annotation alone must not restart a member that has its data
		data = e.podOfNewMember(ctx, c, edit.before, data)
	}
	return service{{e.path, data, keepMode}}, err
}

// keepsBootstrapSettings reports whether a restart leaves the initial cluster and its state as they are. etcd ignores them
// while it has data, and the kubelet may never start a changed pod (see kubeletSupervisor.seal). For example, the pod of
// "kubeadm init" has no state.
func (e editedPod) keepsBootstrapSettings(before hostSettings, start member.StartSpec) bool {
	own := before.own()
	sameMember := own.Name == start.Name && peerurl.SameSet(own.PeerURLs, start.PeerURLs)
	kubeletHasPod := e.current() == e.path
	return sameMember && kubeletHasPod && !before.memberFile().isUnfinishedFounding()
}

// podOfNewMember writes the member's ID into data. Beside an API server, a pod that stays sealed for a blank log gets only
// a comment, and so remains the same pod: after a boot without this etcd, that kubelet starts no other one.
func (e editedPod) podOfNewMember(ctx context.Context, c hookCall, before hostSettings, data []byte) []byte {
	id := c.member.ID
	commented := withID(slices.Clone(data), id)
	switch staysSealed := before.isSealed() && bytes.Equal(data, before.pod.Data); {
	case staysSealed && before.memberID == id:
		return data
	case staysSealed && c.NewLearner != nil && memberIDIn(commented) == id && besideAPIServer(e.path):
		return commented
	case bytes.Contains(data, []byte("# "+memberKey+": ")): // that comment takes precedence over the annotation
		data = commented
	}
	return podWithID(ctx, data, id)
}

// podWithID writes the member's ID as an annotation. The kubelet then sees a new pod, which does
// not inherit the old one's restart delay of up to five minutes.
func podWithID(ctx context.Context, data []byte, id cluster.ID) []byte {
	s, err := scan(StaticPod, slices.Clone(data))
	if err == nil {
		s.pod.setNested(s.pod.doc.Root, []string{"metadata", "annotations", memberKey}, id.String())
		err = s.err
	}
	if err != nil {
		hostfile.Warnf(ctx, "cannot write the annotation %s, so the kubelet may delay the start: %w", memberKey, err)
		return data
	}
	return s.Data
}

// setNested sets the string at a path of keys below parent, and creates missing mappings.
func (p *podScan) setNested(parent *yaml.Node, keys []string, value string) {
	switch n := yamltext.Child(parent, keys[0]); {
	case n == nil:
		p.insertKey(parent, strings.Join(keys, "."), value)
	case len(keys) == 1:
		p.setText(n, value)
	default:
		if yamltext.TypeOf(n) == yamltext.Null {
			p.replace(n, "{}")
		}
		if p.err == nil {
			p.setNested(yamltext.Resolve(n), keys[1:], value)
		}
	}
}
