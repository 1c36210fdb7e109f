package main

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

func decode[T any](t *testing.T, text string) (object T) {
	require.NoError(t, yaml.UnmarshalStrict([]byte(text), &object))
	return object
}

func TestClaimIsNewOnlyIfUnlabelledAndFromThisInstallation(t *testing.T) {
	const now, earlier = `creationTimestamp: "2026-01-02T00:00:00Z"`, `creationTimestamp: "2026-01-01T00:00:00Z"`
	set := decode[*apps.StatefulSet](t, "metadata: {"+now+"}")
	for metadata, want := range map[string]claimState{
		now:     claimNew,
		earlier: memberData,
		now + ", labels: {etcdjoin/data: member}":           memberData,
		earlier + ", labels: {etcdjoin/data: removed}":      removedData,
		now + `, deletionTimestamp: "2026-01-03T00:00:00Z"`: claimTerminating,
	} {
		assert.Equal(t, want, claimFrom(decode[core.PersistentVolumeClaim](t, "metadata: {"+metadata+"}"), set).state, metadata)
	}
}

func TestPodPhaseFollowsKubeletStatus(t *testing.T) {
	const ready = `status: {conditions: [{type: Ready, status: "True"}]}`
	for want, text := range map[podPhase]string{
		podPending:     `status: {conditions: [{type: Ready, status: "False"}]}`,
		podWaiting:     `status: {initContainerStatuses: [{name: key, state: {running: {}}}]}`,
		podStopped:     `status: {conditions: [{type: Initialized, status: "True"}], containerStatuses: [{name: other, state: {running: {}}}]}`,
		podRunning:     `status: {containerStatuses: [{name: etcd, state: {running: {}}}]}`,
		podReady:       ready,
		podTerminating: `metadata: {deletionTimestamp: "2026-01-01T00:00:00Z"}` + "\n" + ready,
	} {
		assert.Equal(t, want, podFrom(decode[core.Pod](t, text), &apps.StatefulSet{}).phase)
	}
}

func TestPodIsStuckOnlyWellAfterItsDeletionTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for sinceDeletion, want := range map[time.Duration]podPhase{-time.Hour: podTerminating, stuckAfter: podTerminating, stuckAfter + time.Second: podStuck} {
			object := decode[core.Pod](t, "spec: {nodeName: a}")
			object.DeletionTimestamp = &meta.Time{Time: time.Now().Add(-sinceDeletion)}
			assert.Equal(t, pod{phase: want, node: "a"}, podFrom(object, &apps.StatefulSet{}), sinceDeletion)
		}
	})
}
