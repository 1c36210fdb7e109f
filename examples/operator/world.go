package main

import (
	"cmp"
	"slices"
	"time"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// world holds everything that one pass has read.
type world struct {
	input    input
	inputErr error // nil if the input and the certificates are valid

	setUID         types.UID
	replicas       int
	settingsDigest string // of the pod template
	setObserved    bool   // Kubernetes has computed the revision of the current template

	slots     [maxSize]slot
	clusterID cluster.ID // 0 until a cluster has responded
	etcd      cluster.Snapshot
	etcdErr   error // nil if the expected cluster has responded with a quorum
}

// A slot holds the objects of one ordinal. A missing object has its zero value.
type slot struct {
	names
	key   key
	file  string // etcd's configuration file in the ConfigMap
	pod   pod
	claim claim
	entry cluster.Seen // in the member list; also zero without a quorum
}

func (s slot) listed() bool { return s.entry.ID != 0 }

// awaitsNode reports whether the member has its data, but no scheduled pod.
func (s slot) awaitsNode() bool { return s.claim.state == memberData && s.pod.node == "" }

// awaitsRestart reports whether the member has its data, and an outdated pod that can be restarted.
func (s slot) awaitsRestart() bool {
	return s.claim.state == memberData && s.pod.outdated && s.pod.phase != podStuck
}

func (w *world) desired() []slot { return w.slots[:w.input.size] }
func (w *world) hasQuorum() bool { return w.etcdErr == nil }

func (w *world) filter(matches func(slot) bool) []slot {
	return slices.DeleteFunc(slices.Clone(w.slots[:]), func(s slot) bool { return !matches(s) })
}

func (w *world) withKeys() []slot {
	return w.filter(func(s slot) bool { return s.key.exists() })
}

func (w *world) outdated() []slot {
	return w.filter(func(s slot) bool { return s.listed() && s.pod.outdated })
}

func (w *world) slotOf(name string) slot {
	for _, s := range w.slots {
		if s.name == name {
			return s
		}
	}
	return slot{}
}

func (w *world) voterDown(s slot) bool { return s.entry.Voting() && !w.etcd.InContact(s.entry) }

// serves reports whether clients may use the member.
func (w *world) serves(s slot) bool {
	return s.pod.phase == podReady && s.entry.Voting() && w.etcd.InContact(s.entry)
}

type pod struct {
	uid       types.UID
	phase     podPhase
	outdated  bool   // created from an earlier template
	restarted bool   // etcd has exited in this pod
	seesSeal  bool   // the sidecar's readiness probe passes
	node      string // "" if the pod is not scheduled
	address   string
	since     time.Time // the start of the sidecar
	inDNS     bool      // the name resolves to the address; read only for a waiting pod without a key
}

// podPhase completes the sentence "the pod ...".
type podPhase string

const (
	podMissing     podPhase = ""
	podPending     podPhase = "waits for its node, volume or image"
	podWaiting     podPhase = "waits for its key"
	podStopped     podPhase = "has no running etcd"
	podRunning     podPhase = "is not ready"
	podReady       podPhase = "is ready"
	podTerminating podPhase = "is terminating"
	podStuck       podPhase = "is stuck terminating"
)

// stuckAfter is the time that a kubelet gets to confirm the end of a pod. It begins at the pod's
// deletion time, which is the end of the grace period.
const stuckAfter = time.Minute

func (p podPhase) String() string { return cmp.Or(string(p), "does not exist") }

// idle reports whether the pod can be deleted without stopping a server.
func (p pod) idle() bool {
	return p.phase == podPending || p.phase == podWaiting || p.phase == podStopped
}

func podFrom(object core.Pod, set *apps.StatefulSet) pod {
	sidecar := containerStatus(object.Status.InitContainerStatuses, sidecarName)
	etcd := containerStatus(object.Status.ContainerStatuses, containerName)
	p := pod{
		uid:       object.UID,
		node:      object.Spec.NodeName,
		address:   object.Status.PodIP,
		seesSeal:  sidecar.Ready,
		restarted: etcd.RestartCount > 0,
		outdated:  object.Labels[apps.StatefulSetRevisionLabel] != set.Status.UpdateRevision,
	}
	switch {
	case object.DeletionTimestamp != nil && p.node != "" && time.Since(object.DeletionTimestamp.Time) > stuckAfter:
		p.phase = podStuck
	case object.DeletionTimestamp != nil:
		p.phase = podTerminating
	case hasCondition(object, core.PodReady):
		p.phase = podReady
	case etcd.State.Running != nil:
		p.phase = podRunning
	case hasCondition(object, core.PodInitialized):
		p.phase = podStopped
	case sidecar.State.Running != nil:
		p.phase, p.since = podWaiting, sidecar.State.Running.StartedAt.Time
	default:
		p.phase = podPending
	}
	return p
}

func hasCondition(object core.Pod, kind core.PodConditionType) bool {
	return slices.ContainsFunc(object.Status.Conditions, func(c core.PodCondition) bool {
		return c.Type == kind && c.Status == core.ConditionTrue
	})
}

func containerStatus(containers []core.ContainerStatus, name string) core.ContainerStatus {
	for _, container := range containers {
		if container.Name == name {
			return container
		}
	}
	return core.ContainerStatus{}
}

type claim struct {
	uid   types.UID
	state claimState
}

// claimState describes a volume that the operator cannot read. The label on the claim outlasts a reinstallation.
type claimState string

const (
	claimMissing     claimState = ""
	claimNew         claimState = "new"     // no member has joined on it
	memberData       claimState = "member"  // a value of claimLabel
	removedData      claimState = "removed" // a value of claimLabel
	claimTerminating claimState = "terminating"
)

func claimFrom(object core.PersistentVolumeClaim, set *apps.StatefulSet) claim {
	label := claimState(object.Labels[claimLabel])
	fromEarlierInstallation := object.CreationTimestamp.Before(&set.CreationTimestamp)
	switch {
	case object.DeletionTimestamp != nil:
		return claim{object.UID, claimTerminating}
	case label == removedData:
		return claim{object.UID, removedData}
	case label != "" || fromEarlierInstallation:
		return claim{object.UID, memberData}
	}
	return claim{object.UID, claimNew}
}
