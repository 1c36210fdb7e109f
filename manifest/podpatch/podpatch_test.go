package podpatch_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	v1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/manifest/podpatch"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

var start = member.StartSpec{
	Name:           "cp-2",
	MemberID:       2,
	PeerURLs:       []string{"http://10.0.0.12:2380"},
	InitialCluster: "cp-1=http://10.0.0.11:2380,cp-2=http://10.0.0.12:2380",
}

func spec(patch func([]byte) ([]byte, error)) (manifest.Spec, error) {
	return manifest.Spec{
		Version: version.MustParse("3.7.3"),
		Pod:     manifest.Pod{Image: "registry.k8s.io/etcd:3.7.3-0", Patch: patch},
	}.For(start)
}

func render(t *testing.T, patches podpatch.Patches) (v1.Pod, error) {
	t.Helper()
	s, err := spec(patches.Apply)
	require.NoError(t, err)
	data, err := s.Render(manifest.StaticPod)
	var pod v1.Pod
	if err == nil {
		require.NoError(t, yaml.UnmarshalStrict(data, &pod))
	}
	return pod, err
}

func TestApplySupportsEveryPatchType(t *testing.T) {
	pod, err := render(t, podpatch.Patches{
		{Type: podpatch.Strategic, Data: []byte(`
metadata:
  annotations: {team: storage}
spec:
  dnsPolicy: ClusterFirstWithHostNet
  securityContext: {runAsUser: 1000, fsGroup: 1000}
  containers:
  - name: etcd
    securityContext: {allowPrivilegeEscalation: false}
  - name: side
    image: side:1
---
spec:
  terminationGracePeriodSeconds: 60
`)},
		{Type: podpatch.Merge, Data: []byte(`{"spec": {"tolerations": [{"operator": "Exists"}], "priorityClassName": null}}`)},
		{Type: podpatch.JSON, Data: []byte(`
- {op: replace, path: /spec/containers/0/resources/requests/memory, value: 2Gi}
- {op: add, path: /spec/containers/0/command/-, value: --quota-backend-bytes=8589934592}
`)},
		{Type: podpatch.Strategic, Data: []byte("# nothing\n---\n")},
	})
	require.NoError(t, err)
	assert.Equal(t, "storage", pod.Annotations["team"])
	assert.Contains(t, pod.Annotations, "kubeadm.kubernetes.io/etcd.advertise-client-urls")
	assert.Equal(t, v1.DNSClusterFirstWithHostNet, pod.Spec.DNSPolicy)
	assert.Equal(t, int64(1000), *pod.Spec.SecurityContext.RunAsUser)
	assert.Equal(t, v1.SeccompProfileTypeRuntimeDefault, pod.Spec.SecurityContext.SeccompProfile.Type, "merged")
	assert.Equal(t, int64(60), *pod.Spec.TerminationGracePeriodSeconds)
	assert.Len(t, pod.Spec.Tolerations, 1)
	assert.Empty(t, pod.Spec.PriorityClassName)
	require.Len(t, pod.Spec.Containers, 2)
	for _, c := range pod.Spec.Containers {
		if c.Name == "etcd" {
			assert.False(t, *c.SecurityContext.AllowPrivilegeEscalation)
			assert.NotNil(t, c.StartupProbe)
		}
	}
}

func TestRenderRejectsInvalidPatches(t *testing.T) {
	for name, tc := range map[string]struct {
		patch    podpatch.Patch
		wantText string
	}{
		"no such path":      {podpatch.Patch{Type: podpatch.JSON, Data: []byte(`[{"op": "remove", "path": "/spec/none"}]`)}, "json patch p"},
		"no operations":     {podpatch.Patch{Type: podpatch.JSON, Data: []byte(`{"spec": {}}`)}, "json patch p"},
		"invalid YAML":      {podpatch.Patch{Type: podpatch.Merge, Data: []byte("a: [")}, "merge patch p"},
		"no type":           {podpatch.Patch{Data: []byte("spec: {}")}, "must be strategic, merge or json"},
		"second name flag":  {podpatch.Patch{Type: podpatch.JSON, Data: []byte(`[{"op": "add", "path": "/spec/containers/0/command/-", "value": "--name=cp-1"}]`)}, "Pod.Patch"},
		"cluster state new": {podpatch.Patch{Type: podpatch.Strategic, Data: []byte("spec: {containers: [{name: etcd, command: [etcd, --name=cp-2, --data-dir=/var/lib/etcd, --initial-cluster-state=new]}]}")}, "Pod.Patch"},
		"no containers":     {podpatch.Patch{Type: podpatch.Merge, Data: []byte("spec: {containers: []}")}, "cannot start"},
	} {
		t.Run(name, func(t *testing.T) {
			tc.patch.Name = "p"
			_, err := render(t, podpatch.Patches{tc.patch})
			require.ErrorContains(t, err, tc.wantText)
		})
	}
}

// variables returns a strategic patch that gives etcd's container n variables.
func variables(n int) []byte {
	patch := "spec:\n  containers:\n  - name: etcd\n    env:\n"
	for i := range n {
		patch += fmt.Sprintf("    - {name: V%d, value: a}\n", i)
	}
	return []byte(patch)
}

// doublings returns a JSON patch that doubles the pod's metadata n times.
func doublings(n int) []byte {
	var patch []byte
	for i := range n {
		patch = fmt.Appendf(patch, "- {op: copy, from: /metadata, path: /metadata/copy%d}\n", i)
	}
	return patch
}

func TestApplyRefusesPatchBeyondLimits(t *testing.T) {
	long := strings.Repeat("a", 200<<10)
	for name, tc := range map[string]struct {
		kind       podpatch.Type
		data, want string
	}{
		"size":              {podpatch.Merge, "#" + strings.Repeat("a", 512<<10), "larger than 512 KiB"},
		"long list":         {podpatch.Strategic, string(variables(1000)), "more than 5000 keys and values"},
		"many documents":    {podpatch.Merge, strings.Repeat("a: b\n---\n", 2000), "more than 5000 keys and values"},
		"recursive alias":   {podpatch.Merge, "a: &a [*a]", "more than 5000 keys and values"},
		"aliases of a text": {podpatch.Merge, "a: [&a " + long + ", *a, *a]", "expand to more than 512 KiB"},
		"copies":            {podpatch.JSON, string(doublings(60)), "so the kubelet skips it"},
	} {
		_, err := podpatch.Patches{{Type: tc.kind, Name: "p", Data: []byte(tc.data)}}.Apply([]byte("metadata: {name: " + long + "}"))
		assert.ErrorContains(t, err, " patch p: ", name)
		assert.ErrorContains(t, err, tc.want, name)
	}
}

func TestApplyAcceptsPatchesWithinLimits(t *testing.T) {
	pod, err := render(t, podpatch.Patches{
		{Type: podpatch.Strategic, Data: variables(990)},
		{Type: podpatch.Merge, Data: []byte("metadata: {annotations: {a: &a " + strings.Repeat("a", 64<<10) + ", b: *a}}")},
		{Type: podpatch.JSON, Data: []byte("[{op: copy, from: /metadata/annotations/a, path: /metadata/annotations/c}]")},
		{Type: podpatch.Merge, Data: []byte(strings.Repeat("#", 512<<10))},
	})
	require.NoError(t, err)
	assert.Len(t, pod.Spec.Containers[0].Env, 990)
	assert.Len(t, pod.Annotations["b"], 64<<10)
	assert.Len(t, pod.Annotations["c"], 64<<10)
}

func FuzzApply(f *testing.F) {
	for _, seed := range [][]byte{variables(2), doublings(2), []byte("a: &a [b]\nc: *a\n---\nspec: null\n")} {
		f.Add(seed)
	}
	const pod = "metadata: {name: etcd}\nspec: {containers: [{name: etcd, command: [etcd], env: [{name: V0}]}]}"
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, kind := range []podpatch.Type{podpatch.Strategic, podpatch.Merge, podpatch.JSON} {
			if patched, err := (podpatch.Patches{{Type: kind, Data: data}}).Apply([]byte(pod)); err == nil {
				require.NotEmpty(t, patched)
			}
		}
	})
}

// write creates a directory of patch files. Each patch adds its file name to the pod as an annotation.
func write(t *testing.T, files ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range files {
		content := fmt.Sprintf("metadata: {annotations: {%q: x}}\n", strings.NewReplacer("+", "-", "/", "-").Replace(name))
		if strings.Contains(name, "+json") {
			content = fmt.Sprintf(`[{"op": "add", "path": "/metadata/annotations/%s", "value": "x"}]`, strings.ReplaceAll(name, "+", "-"))
		}
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(content), 0o644))
	}
	return dir
}

func TestDirReadsOnlyEtcdPatchFiles(t *testing.T) {
	for _, name := range []string{"etcd.yaml", "etcd0.yaml", "etcd-mine+merge.yaml", "etcd+strategic.json", "etcd1+json.json", "etcd+json.yaml", "etcd.v1.yaml", "below/etcd.yaml"} {
		patches, err := podpatch.Dir(write(t, name))
		require.NoError(t, err)
		require.Len(t, patches, 1, name)
		pod, err := render(t, patches)
		require.NoError(t, err, name)
		assert.Contains(t, pod.Annotations, strings.NewReplacer("+", "-", "/", "-").Replace(name))
	}
	none, err := podpatch.Dir(write(t, "kube-apiserver.yaml", "etcd.yml", "etcd", "myetcd.yaml", "README.md"))
	require.NoError(t, err)
	assert.Empty(t, none)

	dir := write(t)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "etcd.yaml"), nil, 0o644))
	none, err = podpatch.Dir(dir)
	require.NoError(t, err)
	assert.Empty(t, none)
}

func TestDirRejectsInvalidPathOrPatchFile(t *testing.T) {
	_, err := podpatch.Dir(write(t, "etcd+mine.yaml"))
	require.ErrorContains(t, err, "etcd+mine.yaml")
	_, err = podpatch.Dir(filepath.Join(t.TempDir(), "none"))
	require.ErrorIs(t, err, os.ErrNotExist)
	_, err = podpatch.Dir(filepath.Join(write(t, "etcd.yaml"), "etcd.yaml"))
	require.ErrorContains(t, err, "not a directory")
	dir := write(t)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "etcd.yaml"), []byte("a: ["), 0o644))
	_, err = podpatch.Dir(dir)
	require.ErrorContains(t, err, "etcd.yaml")
}

func TestDirSortsPatchesByFileName(t *testing.T) {
	dir := t.TempDir()
	for name, policy := range map[string]string{"etcd1.yaml": "Default", "etcd2.yaml": "ClusterFirstWithHostNet", "etcd0.yaml": "None"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("spec: {dnsPolicy: "+policy+"}"), 0o644))
	}
	patches, err := podpatch.Dir(dir)
	require.NoError(t, err)
	pod, err := render(t, patches)
	require.NoError(t, err)
	assert.Equal(t, v1.DNSClusterFirstWithHostNet, pod.Spec.DNSPolicy)
}

func ExamplePatches_Apply() {
	s, err := spec(podpatch.Patches{{Type: podpatch.Strategic, Data: []byte("spec: {dnsPolicy: ClusterFirstWithHostNet}")}}.Apply)
	if err != nil {
		fmt.Println(err)
		return
	}
	pod, err := s.Render(manifest.StaticPod)
	fmt.Println(strings.Contains(string(pod), "  dnsPolicy: ClusterFirstWithHostNet\n"), err)
	// Output: true <nil>
}

func TestDataDirFollowsJSONPatchOfVolumeAndProbe(t *testing.T) {
	disk := t.TempDir()
	patches := podpatch.Patches{{Type: podpatch.JSON, Data: []byte(`
- {op: replace, path: /spec/volumes/0/hostPath/path, value: ` + disk + `}
- {op: replace, path: /spec/containers/0/livenessProbe/timeoutSeconds, value: 30}`)}}
	spec := manifest.Spec{Version: version.MustParse("3.7.3"), DataDir: t.TempDir(), Pod: manifest.Pod{Image: "etcd:3.7.3", Patch: patches.Apply}}
	config := spec.StaticPod(t.TempDir() + "/etcd.yaml")
	require.NoError(t, config.Start(t.Context(), start))
	require.Equal(t, manifest.DataDir{Dir: disk}, config.DataDir)
}
