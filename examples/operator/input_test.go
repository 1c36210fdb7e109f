package main

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/version"
)

// readLastObject decodes the end of a file in deploy, after it has replaced pairs of texts.
func readLastObject[T any](t testing.TB, file string, replacements ...string) *T {
	text, err := os.ReadFile("deploy/" + file)
	require.NoError(t, err)
	objects := strings.Split(strings.NewReplacer(replacements...).Replace(string(text)), "\n---")
	object := new(T)
	require.NoError(t, yaml.UnmarshalStrict([]byte(objects[len(objects)-1]), object))
	return object
}

func deployedSet(t testing.TB, replacements ...string) *apps.StatefulSet {
	set := readLastObject[apps.StatefulSet](t, "etcd.yaml", append(replacements, "image: etcd\n", "image: test.invalid:5000/etcd:v3.7.5@sha256:00\n")...)
	set.Namespace = "db"
	return set
}

func TestDeployedFilesAreValidAndLeaveReplicasToOperator(t *testing.T) {
	in, err := parseInput(readLastObject[core.ConfigMap](t, "cluster.yaml").Data, deployedSet(t))
	require.NoError(t, err)
	assert.Equal(t, input{size: 3, replaceAfter: 5 * time.Minute, version: version.MustParse("3.7.5")}, in)
	assert.Nil(t, deployedSet(t).Spec.Replicas)
}

// The host tests check Pod Security, with a real API server.
func TestEachContainerRequestsCPUAndMemory(t *testing.T) {
	for _, spec := range []core.PodSpec{
		deployedSet(t).Spec.Template.Spec,
		readLastObject[apps.Deployment](t, "operator.yaml").Spec.Template.Spec,
		readLastObject[core.Pod](t, "../check-claim.yaml").Spec,
	} {
		for _, container := range slices.Concat(spec.InitContainers, spec.Containers) {
			assert.Contains(t, container.Resources.Requests, core.ResourceCPU, container.Name)
			assert.Contains(t, container.Resources.Requests, core.ResourceMemory, container.Name)
		}
	}
}

func TestInvalidFieldIsRefusedByName(t *testing.T) {
	for field, values := range map[string][]string{
		"size":         {"0", "-1", "10", "three", ""},
		"Size":         {"3"},
		"discard":      {"maybe"},
		"replaceAfter": {"9s", "300"},
		"settings": {
			"--log-level=warn", "no-such-setting: 1", "snapshot-count: many", "force-new-cluster: true", "initial-cluster-state: new",
			"initial-cluster: a=https://a:2380", "data-dir: /tmp", "wal-dir: /tmp", "client-cert-auth: false", "log-level: warn\nlog-level: info",
			"log-level: warn\n---\nsnapshot-count: 5", strings.Repeat("#", maxSettingsSize+1),
		},
	} {
		for _, value := range values {
			data := map[string]string{"size": "3"}
			data[field] = value
			_, err := parseInput(data, deployedSet(t))
			assert.ErrorContains(t, err, field, "%.50s", value)
		}
	}
}

func TestLimitsAndOrdinaryVariantsOfInputAreAccepted(t *testing.T) {
	clean, err := parseInput(map[string]string{"size": "9", "discard": "true", "replaceAfter": "10s", "settings": "log-level: warn\nsnapshot-count: 5000"}, deployedSet(t))
	require.NoError(t, err)
	variant, err := parseInput(map[string]string{
		"size": " 9\r\n", "discard": "True", "replaceAfter": "10s\n", "settings": "\ufeffsnapshot-count: '5000' # fewer\r\nlog-level: warn\r\n",
	}, deployedSet(t))
	require.NoError(t, err)
	assert.Equal(t, clean, variant)
	assert.Equal(t, clean.settingsDigest(), variant.settingsDigest())
}

func TestUnsafeStatefulSetIsRefused(t *testing.T) {
	for want, replacement := range map[string][]string{
		"updateStrategy":      {"OnDelete", "RollingUpdate"},
		"podManagementPolicy": {"Parallel", "OrderedReady"},
		"whenScaled":          {"whenScaled: Retain", "whenScaled: Delete"},
		"whenDeleted":         {"whenDeleted: Retain", "whenDeleted: Delete"},
		"etcd:latest":         {"image: etcd\n", "image: etcd:latest\n"},
		"no container":        {"- name: etcd", "- name: server"},
	} {
		_, err := parseInput(map[string]string{"size": "1"}, deployedSet(t, replacement...))
		assert.ErrorContains(t, err, want)
	}
}

func FuzzAcceptedSettingsKeepSealAndDataDirectory(f *testing.F) {
	for _, seed := range []string{"", "log-level: warn", "Initial-Cluster-State: new", `cors: "a\ninitial-cluster-state: new"`, "<<: {data-dir: /tmp}"} {
		f.Add(seed)
	}
	set, n := deployedSet(f), namesOf("db", 1)
	f.Fuzz(func(t *testing.T, settings string) {
		in, err := parseInput(map[string]string{"size": "3", "settings": settings}, set)
		if err != nil {
			return
		}
		file, err := in.render(n, restartKey(n))
		require.NoError(t, err)
		read, err := manifest.Read(manifest.ConfigFile, "key", []byte(file))
		require.NoError(t, err)
		assert.Equal(t, "existing", read.Spec.InitialClusterState)
		assert.Equal(t, restartKey(n).InitialCluster, read.Spec.InitialCluster)
		assert.Equal(t, dataDir, read.Spec.DataDir)
	})
}
