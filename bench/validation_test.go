package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	"k8s.io/kubernetes/pkg/apis/core"
	_ "k8s.io/kubernetes/pkg/apis/core/install"
	"k8s.io/kubernetes/pkg/apis/core/validation"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/version"
)

// validateAsKubelet decodes, defaults and validates a static pod as the kubelet does
// (pkg/kubelet/config/common.go).
func validateAsKubelet(data []byte) error {
	json, err := utilyaml.ToJSON(data)
	if err != nil {
		return err
	}
	obj, err := runtime.Decode(legacyscheme.Codecs.UniversalDecoder(), json)
	if err != nil {
		return err
	}
	pod, ok := obj.(*core.Pod)
	if !ok {
		return fmt.Errorf("expected a pod, got %T", obj)
	}
	if pod.Name == "" {
		return fmt.Errorf("name is needed for the pod")
	}
	if pod.Namespace == "" {
		pod.Namespace = "default"
	}
	opts := validation.GetValidationOptionsFromPodSpecAndMeta(&pod.Spec, nil, &pod.ObjectMeta, nil)
	if errs := validation.ValidatePodCreate(pod, opts); len(errs) > 0 {
		return errs.ToAggregate()
	}
	return nil
}

func TestRenderedPodsPassKubeletValidation(t *testing.T) {
	files, err := filepath.Glob("../manifest/testdata/render/*.pod.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		assert.NoError(t, validateAsKubelet(data), file)
	}
}

// The library must reject a file that the kubelet cannot decode. Any other file must render
// to a valid pod or result in an error.
func TestParsedPodsPassKubeletValidationAfterRendering(t *testing.T) {
	files, err := filepath.Glob("../manifest/testdata/files/pod-*.txt")
	require.NoError(t, err)
	rendered := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		_, rest, _ := strings.Cut(string(text), "-- in --\n")
		in, _, _ := strings.Cut(rest, "-- out --\n")
		reading, err := manifest.Read(manifest.StaticPod, file, []byte(in))
		if why := validateAsKubelet([]byte(in)); err == nil && why != nil {
			assert.NotContains(t, why.Error(), "json:", file)
		}
		if err != nil {
			continue
		}
		spec := reading.Spec
		if spec.Version.IsZero() {
			spec.Version = version.MustParse("3.6.16")
		}
		spec.Pod.Image = orElse(spec.Pod.Image, "etcd:"+spec.Version.String())
		spec.InitialClusterState = "existing"
		if data, err := spec.Render(manifest.StaticPod); err == nil {
			rendered++
			assert.NoError(t, validateAsKubelet(data), "%s:\n%s", file, data)
		}
	}
	assert.Greater(t, rendered, 15)
}

func orElse(v, otherwise string) string {
	if v == "" {
		return otherwise
	}
	return v
}

// The library must reject each pod that the kubelet rejects. Cases in which the library is
// stricter give a reason.
func TestSpecRejectsPodsThatKubeletRejects(t *testing.T) {
	long := strings.Repeat("a", 64)
	priority := func(n int) func(*manifest.Pod) {
		return func(p *manifest.Pod) { p.PriorityClass, p.Priority = "high", &n }
	}
	volumes := func(all ...manifest.Volume) func(*manifest.Pod) {
		return func(p *manifest.Pod) { p.Volumes = all }
	}
	for name, tc := range map[string]struct {
		set         func(*manifest.Pod)
		whyStricter string
	}{
		"default pod":                     {func(*manifest.Pod) {}, ""},
		"a name with dots":                {func(p *manifest.Pod) { p.Name = "etcd.node-1.example" }, ""},
		"a long name":                     {func(p *manifest.Pod) { p.Name = strings.Repeat("a", 253) }, ""},
		"a name that is too long":         {func(p *manifest.Pod) { p.Name = strings.Repeat("a", 254) }, ""},
		"a name with a capital":           {func(p *manifest.Pod) { p.Name = "Etcd" }, ""},
		"a name that ends in a dot":       {func(p *manifest.Pod) { p.Name = "etcd." }, ""},
		"a namespace with dots":           {func(p *manifest.Pod) { p.Namespace = "a.b" }, ""},
		"a label with a space":            {func(p *manifest.Pod) { p.Labels = map[string]string{"a": "b c"} }, ""},
		"an empty label":                  {func(p *manifest.Pod) { p.Labels = map[string]string{"a": ""} }, ""},
		"a long label":                    {func(p *manifest.Pod) { p.Labels = map[string]string{"a": long} }, ""},
		"a label's key with a prefix":     {func(p *manifest.Pod) { p.Labels = map[string]string{"example.com/a": "b"} }, ""},
		"a label's key with two slashes":  {func(p *manifest.Pod) { p.Labels = map[string]string{"a/b/c": "b"} }, ""},
		"a label's key with a space":      {func(p *manifest.Pod) { p.Labels = map[string]string{"a b": "b"} }, ""},
		"an annotation with spaces":       {func(p *manifest.Pod) { p.Annotations = map[string]string{"a": "b c, {d}"} }, ""},
		"a space in an annotation's key":  {func(p *manifest.Pod) { p.Annotations = map[string]string{"a b": "c"} }, ""},
		"an annotation's key in capitals": {func(p *manifest.Pod) { p.Annotations = map[string]string{"Example.com/A": "c"} }, ""},
		"a request above its limit": {func(p *manifest.Pod) {
			p.Requests, p.Limits = map[string]string{"memory": "2Gi"}, map[string]string{"memory": "1Gi"}
		}, ""},
		"the default request above a limit": {func(p *manifest.Pod) { p.Limits = map[string]string{"memory": "50Mi"} }, ""},
		"a request equal to its limit": {func(p *manifest.Pod) {
			p.Requests, p.Limits = map[string]string{"memory": "1024Mi"}, map[string]string{"memory": "1Gi"}
		}, ""},
		"an unknown resource": {func(p *manifest.Pod) { p.Requests = map[string]string{"memry": "1Gi"} }, ""},
		"a resource with a prefix": {func(p *manifest.Pod) {
			p.Requests, p.Limits = map[string]string{"example.com/x": "1"}, map[string]string{"example.com/x": "1"}
		}, ""},
		"half a byte":                    {func(p *manifest.Pod) { p.Requests = map[string]string{"memory": "0.5"} }, ""},
		"a negative quantity":            {func(p *manifest.Pod) { p.Requests = map[string]string{"cpu": "-1"} }, ""},
		"a high priority":                {priority(1000000000), ""},
		"too high a priority":            {priority(1 << 31), ""},
		"an uppercase priority class":    {func(p *manifest.Pod) { p.PriorityClass = "High" }, ""},
		"an unknown pull policy":         {func(p *manifest.Pod) { p.ImagePullPolicy = "Sometimes" }, ""},
		"a variable with a dash":         {func(p *manifest.Pod) { p.Env = []manifest.EnvVar{{Name: "A-B", Value: "c"}} }, "the name is invalid in a shell"},
		"a variable that etcd ignores":   {func(p *manifest.Pod) { p.Env = []manifest.EnvVar{{Name: "ETCD_UNSUPPORTED_ARCH", Value: "arm64"}} }, ""},
		"a variable that repeats a flag": {func(p *manifest.Pod) { p.Env = []manifest.EnvVar{{Name: "ETCD_NAME", Value: "a"}} }, "etcd exits"},
		"one volume mounted twice":       {volumes(manifest.Volume{Name: "a", HostPath: "/a"}, manifest.Volume{Name: "a", HostPath: "/a", MountPath: "/b"}), ""},
		"two volumes with the same name": {volumes(manifest.Volume{Name: "a", HostPath: "/a"}, manifest.Volume{Name: "a", HostPath: "/b"}), ""},
		"two volumes at one path":        {volumes(manifest.Volume{Name: "a", HostPath: "/a"}, manifest.Volume{Name: "b", HostPath: "/b", MountPath: "/a"}), ""},
		"a path with a trailing slash":   {volumes(manifest.Volume{Name: "a", HostPath: "/a/", MountPath: "/b/"}), ""},
		"paths that differ by a slash":   {volumes(manifest.Volume{Name: "a", HostPath: "/a"}, manifest.Volume{Name: "b", HostPath: "/b", MountPath: "/a/"}), "the kubelet compares the paths as strings and mounts one over the other"},
		"a path with a colon":            {volumes(manifest.Volume{Name: "a", HostPath: "/a:b"}), ""},
		"a path with dots":               {volumes(manifest.Volume{Name: "a", HostPath: "/a/../b"}), ""},
		"a path that is relative":        {volumes(manifest.Volume{Name: "a", HostPath: "a"}), "the kubelet resolves it against its own directory"},
		"a volume at the data directory": {volumes(manifest.Volume{Name: "own", HostPath: "/mnt/etcd", MountPath: "/var/lib/etcd"}), ""},
		"a volume above the data":        {volumes(manifest.Volume{Name: "own", HostPath: "/mnt", MountPath: "/var/lib"}), ""},
		"etcd-data at another path":      {volumes(manifest.Volume{Name: "etcd-data", HostPath: "/mnt", MountPath: "/elsewhere"}), "the data would be deleted with the container"},
		"a volume named etcd-certs":      {volumes(manifest.Volume{Name: "etcd-certs", HostPath: "/mnt"}), ""},
		"a volume without a type":        {volumes(manifest.Volume{Name: "a", HostPath: "/a", Type: manifest.UntypedHostPath}), ""},
		"an unknown volume type":         {volumes(manifest.Volume{Name: "a", HostPath: "/a", Type: "Folder"}), ""},
		"a volume's name with a dot":     {volumes(manifest.Volume{Name: "a.b", HostPath: "/a"}), ""},
		"an image with a space":          {func(p *manifest.Pod) { p.Image = "etcd: 3.7.3" }, ""},
		"StartupSeconds overflows":       {func(p *manifest.Pod) { p.StartupSeconds = 1 << 40 }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			spec := specFor(t, nodes["IPv4"], "registry.k8s.io/etcd:3.7.3-0")
			tc.set(&spec.Pod)
			data, err := spec.Render(manifest.StaticPod)
			if err != nil && tc.whyStricter != "" {
				t.Logf("%v: %s", err, tc.whyStricter)
				return
			}
			assert.Empty(t, tc.whyStricter, "the library must reject this pod")
			if err == nil {
				assert.NoError(t, validateAsKubelet(data), "%s", data)
				return
			}
			t.Log(err)
			t.Log("skipped the kubelet's validation, because the library rendered no pod")
		})
	}
}
