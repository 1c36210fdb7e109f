package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	appsclient "k8s.io/client-go/kubernetes/typed/apps/v1"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

const (
	shutdownTime = 7 * time.Second  // of an etcd with open watches
	restartDelay = 10 * time.Second // the least time between two starts of etcd in one pod
)

// A simulation runs the operator in virtual time, on an in-memory etcd cluster. It simulates the API
// server, the StatefulSet controller and the kubelets. The ID of an initial member is its ordinal plus one.
type simulation struct {
	t        *testing.T
	operator *operator
	fake     *clustertest.Cluster
	input    input
	status   status // of the last pass

	set   apps.StatefulSet
	keys  map[string]string
	slots [maxSize]simulatedSlot
}

type simulatedSlot struct {
	names
	host     *clustertest.Host
	pod      *core.Pod                   // nil if it does not exist
	claim    *core.PersistentVolumeClaim // nil if it does not exist
	cordoned bool                        // a new pod gets no node
	started  time.Time                   // the last start of etcd in this pod; zero if none
}

// simulate runs test on a healthy cluster whose status is Done.
func simulate(t *testing.T, voters int, test func(*testing.T, *simulation)) {
	slog.SetDefault(slog.New(slog.NewTextHandler(t.Output(), nil))) // so that only a failed test prints the operator's log
	defer slog.SetDefault(slog.New(slog.DiscardHandler))
	synctest.Test(t, func(t *testing.T) {
		k := &simulation{t: t, keys: map[string]string{}}
		k.operator = &operator{namespace: "db", configMaps: keysAPI{k: k}, pods: podsAPI{k: k}, claims: claimsAPI{k: k}, sets: setsAPI{k: k}}
		k.input = input{size: voters, replaceAfter: time.Minute, version: version.MustParse("3.7.5")}
		k.set.Spec.Replicas, k.set.Status.UpdateRevision = new(int32(voters)), k.input.settingsDigest()
		var peerURLs []string
		for i := range voters {
			peerURLs = append(peerURLs, namesOf("db", i).peerURL())
		}
		k.fake = clustertest.New(peerURLs...)
		k.fake.SetVersion(0, "3.7.5")
		for i := range k.slots {
			n := namesOf("db", i)
			k.slots[i] = simulatedSlot{names: n, host: k.fake.Host(n.peerURL())}
		}
		k.syncKubernetes()
		for i := range voters {
			k.fake.SetName(cluster.ID(i+1), k.slots[i].name)
			k.slots[i].claim.Labels = map[string]string{claimLabel: string(memberData)}
		}
		k.runUntilDone()
		test(t, k)
	})
}

func (k *simulation) changeSettings() { k.input.settings = map[string]string{"log-level": "warn"} }

// runUntilDone requires that the cluster is as requested within five minutes.
func (k *simulation) runUntilDone() {
	k.t.Helper()
	k.runFor(idleInterval)
	for end := time.Now().Add(5 * time.Minute); k.status.reason != reasonDone && time.Now().Before(end); {
		k.runFor(idleInterval)
	}
	require.Equal(k.t, reasonDone, k.status.reason, k.status.message)
	require.Len(k.t, k.fake.LiveVoters(), k.input.size)
}

// runFor alternates between Kubernetes and the operator.
func (k *simulation) runFor(duration time.Duration) {
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(idleInterval) {
		k.syncKubernetes()
		began := time.Now()
		before := k.status.memory.resumed(began)
		k.status = k.operator.decideAndApply(k.t.Context(), k.read(before.ClusterID), k.fake, before)
		k.status.memory = k.status.memory.paused(began, time.Now())
	}
}

// read replaces the reads of a pass that need certificates, DNS or a connection.
func (k *simulation) read(clusterID cluster.ID) *world {
	w := &world{input: k.input, replicas: int(*k.set.Spec.Replicas), settingsDigest: k.set.Status.UpdateRevision, setObserved: true, clusterID: clusterID}
	require.NoError(k.t, k.operator.readSlots(k.t.Context(), w, &k.set))
	for i := range w.slots {
		w.slots[i].pod.inDNS = true
	}
	w.etcdErr = errors.New("no etcd server runs")
	if len(k.fake.LiveVoters()) > 0 {
		w.etcdErr = w.readEtcd(k.t.Context(), k.fake)
	}
	return w
}

// syncKubernetes finishes deletions, creates missing claims and pods, and runs the pods.
func (k *simulation) syncKubernetes() {
	for i := range k.slots {
		s, wanted := &k.slots[i], i < int(*k.set.Spec.Replicas)
		if !wanted {
			s.deletePod()
		}
		if s.pod != nil && s.pod.DeletionTimestamp != nil && time.Since(s.pod.DeletionTimestamp.Time) >= shutdownTime {
			require.NoError(k.t, s.host.Stop(k.t.Context()))
			s.pod, s.started = nil, time.Time{}
		}
		inUse := s.pod != nil && s.pod.Spec.NodeName != ""
		if s.claim != nil && s.claim.DeletionTimestamp != nil && !inUse {
			s.host.Wipe()
			s.claim = nil
		}
		if wanted && s.claim == nil {
			s.claim = &core.PersistentVolumeClaim{ObjectMeta: meta.ObjectMeta{Name: s.claimName(), CreationTimestamp: meta.Now()}}
		}
		switch {
		case wanted && s.pod == nil:
			revision := map[string]string{apps.StatefulSetRevisionLabel: k.set.Status.UpdateRevision}
			s.pod = &core.Pod{ObjectMeta: meta.ObjectMeta{Name: s.name, Labels: revision}}
		case inUse, s.pod != nil && !s.cordoned:
			s.pod.Spec.NodeName = fmt.Sprint("node-", i)
			k.runPod(s)
		}
	}
}

// runPod starts etcd if the pod has a key, and updates the pod's status.
func (k *simulation) runPod(s *simulatedSlot) {
	own, err := parseKey(k.keys, s.names)
	require.NoError(k.t, err)
	if own.exists() && time.Since(s.started) >= restartDelay {
		s.started = time.Now()
		if !s.host.Running() && s.pod.DeletionTimestamp == nil {
			spec := member.StartSpec{Name: s.name, MemberID: own.MemberID, PeerURLs: []string{own.PeerURL}, InitialCluster: own.InitialCluster}
			_ = s.host.Start(k.t.Context(), spec) // the kubelet repeats a failed start
		}
	}
	// The start time is in the future, so that readSlots makes no DNS request.
	running := core.ContainerState{Running: &core.ContainerStateRunning{StartedAt: meta.NewTime(time.Now().Add(time.Hour))}}
	now := core.PodStatus{InitContainerStatuses: []core.ContainerStatus{{Name: sidecarName, State: running, Ready: own.sealed()}}}
	if !s.started.IsZero() {
		now.Conditions = append(now.Conditions, core.PodCondition{Type: core.PodInitialized, Status: core.ConditionTrue})
	}
	if s.host.Running() {
		now.ContainerStatuses = []core.ContainerStatus{{Name: containerName, State: running}}
	}
	liveVoter := slices.ContainsFunc(k.fake.LiveVoters(), func(m cluster.Member) bool { return m.PeerURLs[0] == s.peerURL() })
	if liveVoter && own.sealed() && k.fake.HasQuorum() {
		now.Conditions = append(now.Conditions, core.PodCondition{Type: core.PodReady, Status: core.ConditionTrue})
	}
	s.pod.Status = now
}

func (s *simulatedSlot) deletePod() {
	if s.pod != nil {
		s.pod.DeletionTimestamp = cmp.Or(s.pod.DeletionTimestamp, new(meta.Now()))
	}
}

func (s *simulatedSlot) deleteClaim() { s.claim.DeletionTimestamp = new(meta.Now()) }

// slotOf returns the slot whose ordinal ends the name of a pod or a claim.
func (k *simulation) slotOf(name string) *simulatedSlot { return &k.slots[name[len(name)-1]-'0'] }

// These clients implement only requests that the Role in deploy/operator.yaml allows. Any other
// request panics, such as the eviction of a pod.
type (
	keysAPI struct {
		coreclient.ConfigMapInterface
		k *simulation
	}
	setsAPI struct {
		appsclient.StatefulSetInterface
		k *simulation
	}
	podsAPI struct {
		coreclient.PodInterface
		k *simulation
	}
	claimsAPI struct {
		coreclient.PersistentVolumeClaimInterface
		k *simulation
	}
)

func (c keysAPI) Get(context.Context, string, meta.GetOptions) (*core.ConfigMap, error) {
	return &core.ConfigMap{Data: maps.Clone(c.k.keys)}, nil
}

func (c keysAPI) Patch(_ context.Context, _ string, _ types.PatchType, body []byte, _ meta.PatchOptions, _ ...string) (*core.ConfigMap, error) {
	err := json.Unmarshal(body, &core.ConfigMap{Data: c.k.keys})
	maps.DeleteFunc(c.k.keys, func(_, value string) bool { return value == "" }) // null deletes an entry
	return nil, err
}

// Patch uses the digest of the settings as the template's revision.
func (c setsAPI) Patch(_ context.Context, _ string, _ types.PatchType, body []byte, _ meta.PatchOptions, _ ...string) (*apps.StatefulSet, error) {
	set := &c.k.set
	err := json.Unmarshal(body, set)
	set.Status.UpdateRevision = cmp.Or(set.Spec.Template.Annotations[settingsAnnotation], set.Status.UpdateRevision)
	return nil, err
}

func (c podsAPI) List(context.Context, meta.ListOptions) (*core.PodList, error) {
	var list core.PodList
	for _, s := range c.k.slots {
		if s.pod != nil {
			list.Items = append(list.Items, *s.pod)
		}
	}
	return &list, nil
}

// Patch ignores the annotation, because a simulated pod always sees its current key.
func (podsAPI) Patch(context.Context, string, types.PatchType, []byte, meta.PatchOptions, ...string) (*core.Pod, error) {
	return nil, nil
}

func (c podsAPI) Delete(_ context.Context, name string, _ meta.DeleteOptions) error {
	c.k.slotOf(name).deletePod()
	return nil
}

func (c claimsAPI) List(context.Context, meta.ListOptions) (*core.PersistentVolumeClaimList, error) {
	var list core.PersistentVolumeClaimList
	for _, s := range c.k.slots {
		if s.claim != nil {
			list.Items = append(list.Items, *s.claim)
		}
	}
	return &list, nil
}

func (c claimsAPI) Patch(_ context.Context, name string, _ types.PatchType, body []byte, _ meta.PatchOptions, _ ...string) (*core.PersistentVolumeClaim, error) {
	return nil, json.Unmarshal(body, c.k.slotOf(name).claim)
}
