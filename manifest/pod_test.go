package manifest

import (
	"bytes"
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest/internal/yamltext"
	"github.com/etcdjoin/etcdjoin/version"
)

func TestReadAndEditRecogniseAnnotationWithFirstOrAllClientURLs(t *testing.T) {
	const first, all = "http://10.0.0.12:2379", "http://10.0.0.12:2379,http://10.0.1.12:2379"
	spec := hookSpec(t)
	spec.AdvertiseClientURLs = strings.Split(all, ",")
	rendered, err := spec.renderFor(StaticPod, startOf(twoMembers))
	require.NoError(t, err)
	require.Contains(t, string(rendered), clientURLsKey+": "+first+"\n")

	for annotation, derived := range map[string]bool{first: true, all: true, "http://proxy:2379": false} {
		inSpec, afterMove := annotation, annotation
		if derived {
			inSpec, afterMove = "", "http://a:1"
		}
		pod := strings.Replace(string(rendered), clientURLsKey+": "+first, clientURLsKey+": "+annotation, 1)
		r, err := Read(StaticPod, "", []byte(pod))
		require.NoError(t, err)
		assert.Empty(t, r.Unplaced)
		assert.Equal(t, inSpec, r.Spec.Pod.Annotations[clientURLsKey])

		same, err := Edit(StaticPod, "", []byte(pod), map[string]string{advertiseClient: all})
		require.NoError(t, err)
		assert.Equal(t, pod, string(same), "a change would restart the pod")
		moved, err := Edit(StaticPod, "", []byte(pod), map[string]string{advertiseClient: "http://a:1,http://b:1"})
		require.NoError(t, err)
		assert.Contains(t, string(moved), clientURLsKey+": "+afterMove+"\n")
	}
}

func TestProbeWarningAdvisesProbeThatReleaseServes(t *testing.T) {
	for tag, want := range map[string]string{"3.5.11-0": "use /livez", "3.5.10": "serializable=true or", "3.4.13-0": "use a tcpSocket", "mine": "use a tcpSocket"} {
		s, err := scan(StaticPod, []byte("{apiVersion: v1, kind: Pod, spec: {containers: [{image: 'etcd:"+tag+"', command: [etcd], startupProbe: {httpGet: {path: /health}}}]}}"))
		require.NoError(t, err)
		assert.Contains(t, warningsDuring(t, func(ctx context.Context) { hostfile.Warn(ctx, s.pod.checkProbes()) }), want)
	}
}

func TestValidateRefusesMirrorPodAnnotation(t *testing.T) {
	s := Spec{Version: newest, Bare: true, Pod: Pod{Annotations: map[string]string{"kubernetes.io/config.mirror": "1"}}}
	assert.ErrorContains(t, s.Validate(), "kubelet does not start")
}

// replacing returns a patch that replaces the first occurrence of old.
func replacing(old, new string) func([]byte) ([]byte, error) {
	return func(pod []byte) ([]byte, error) { return []byte(strings.Replace(string(pod), old, new, 1)), nil }
}

func TestPatchAppliesOnlyToStaticPod(t *testing.T) {
	for name, patch := range map[string]func([]byte) ([]byte, error){
		"a field of the pod": replacing("  hostNetwork: true\n", "  hostNetwork: true\n  dnsPolicy: ClusterFirstWithHostNet\n"),
		"a setting":          replacing("--snapshot-count=10000", "--snapshot-count=20000"),
		"a sidecar":          replacing("  containers:\n", "  containers:\n  - name: side\n    image: side:1\n"),
		"custom image":       replacing("registry.k8s.io/etcd:3.7.3", "example.com/etcd:3.7.3-hardened"),
		"no change":          replacing("", ""),
	} {
		t.Run(name, func(t *testing.T) {
			spec, err := hookSpec(t).For(startOf(twoMembers))
			require.NoError(t, err)
			plain, err := spec.Render(StaticPod)
			require.NoError(t, err)
			file, err := spec.Render(ConfigFile)
			require.NoError(t, err)
			spec.Pod.Patch = patch
			want, _ := patch(plain)
			got, err := spec.Render(StaticPod)
			require.NoError(t, err)
			assert.Equal(t, string(want), string(got))
			assert.Equal(t, name == "no change", string(plain) == string(got))
			conf, err := spec.Render(ConfigFile)
			require.NoError(t, err)
			assert.Equal(t, string(file), string(conf), "the patch must not affect the config file")
		})
	}
}

func TestRenderRejectsPatchThatChangesIdentityOrBreaksPod(t *testing.T) {
	level.Need(t, level.Medium)
	broken := errors.New("no such path")
	for name, tc := range map[string]struct {
		patch    func([]byte) ([]byte, error)
		wantText string
	}{
		"changed name":                   {replacing("--name=cp-2", "--name=cp-1"), "changes name"},
		"changed listen address":         {replacing("--listen-peer-urls=http://10.0.0.12", "--listen-peer-urls=http://10.0.0.11"), "changes listen-peer-urls"},
		"changed initial cluster":        {replacing("--initial-cluster=cp-1=http://10.0.0.11:2380,", "--initial-cluster="), "changes initial-cluster"},
		"cluster state new":              {replacing("--initial-cluster-state=existing", "--initial-cluster-state=new"), "creates a separate cluster"},
		"changed data directory":         {replacing("--data-dir=", "--data-dir=/other"), "changes data-dir"},
		"flag removed from this release": {replacing("--snapshot-count=10000", "--enable-v2=true"), "enable-v2"},
		"force-new-cluster":              {replacing("--snapshot-count=10000", "--force-new-cluster=true"), "force-new-cluster"},
		"command is not etcd":            {replacing("    - etcd\n", "    - sleep\n"), "cannot start"},
		"a shell":                        {replacing("    - etcd\n", "    - sh\n    - -c\n    - etcd\n"), "cannot start"},
		"image of another release":       {replacing("registry.k8s.io/etcd:3.7.3", "registry.k8s.io/etcd:3.5.35"), "3.5.35"},
		"no name":                        {replacing("\n  name: etcd\n", "\n"), "lacks metadata.name"},
		"invalid YAML":                   {replacing("kind: Pod", "kind: [Pod"), "cannot start"},
		"a patch that fails":             {func([]byte) ([]byte, error) { return nil, broken }, "no such path"},
	} {
		t.Run(name, func(t *testing.T) {
			spec, err := hookSpec(t).For(startOf(twoMembers))
			require.NoError(t, err)
			spec.Pod.Patch = tc.patch
			_, err = spec.Render(StaticPod)
			require.ErrorContains(t, err, tc.wantText)
			require.ErrorContains(t, err, "Pod.Patch")
			if name != "changed initial cluster" { // MayAdd runs before the initial cluster is known
				require.ErrorContains(t, spec.StaticPod("/tmp/etcd.yaml").MayAdd(t.Context(), joiner), tc.wantText, "MayAdd must also reject the patch")
			}
		})
	}
	spec, err := hookSpec(t).For(startOf(twoMembers))
	require.NoError(t, err)
	spec.Pod.Patch, spec.OverrideIdentity = replacing("--listen-peer-urls=http://10.0.0.12", "--listen-peer-urls=http://0.0.0.0"), true
	_, err = spec.Render(StaticPod)
	require.NoError(t, err)
}

// kubeletProbe models a kubelet probe: failureThreshold consecutive failures restart the container
// (pkg/kubelet/prober, worker.go).
type kubeletProbe struct {
	path                                     string // the HTTP path; "" for a TCP probe
	delay, period, timeout, failureThreshold int
}

// probeResult reports whether a probe of path succeeds at the given second after the container's start.
type probeResult func(path string, second int) bool

// countRestarts simulates the probes for the given time and counts restarts. After each start, it runs
// only the startup probe until that succeeds.
func countRestarts(startup, liveness kubeletProbe, succeeds probeResult, seconds int) (restarts int) {
	began, started := 0, false
	failures := map[string]int{}
	for now := range seconds {
		age := now - began
		name, probe := "startup", startup
		if started {
			name, probe = "liveness", liveness
		}
		if age < probe.delay || (age-probe.delay)%probe.period != 0 {
			continue
		}
		if succeeds(probe.path, age) {
			failures[name] = 0
			started = true
			continue
		}
		if failures[name]++; failures[name] >= probe.failureThreshold {
			restarts++
			began, started, failures = now, false, map[string]int{}
		}
	}
	return restarts
}

// probesOf reads the probes out of a pod.
func probesOf(t *testing.T, data []byte) (startup, liveness kubeletProbe) {
	t.Helper()
	p, err := scanPod(data)
	require.NoError(t, err)
	return probeOf(yamltext.Child(p.container, "startupProbe")), probeOf(yamltext.Child(p.container, "livenessProbe"))
}

func probeOf(n *yaml.Node) kubeletProbe {
	number := func(key string) int {
		v, _ := strconv.Atoi(yamltext.Scalar(n, key))
		return v
	}
	return kubeletProbe{
		path:  yamltext.Scalar(yamltext.Child(n, "httpGet", "path")),
		delay: number("initialDelaySeconds"), period: number("periodSeconds"),
		timeout: number("timeoutSeconds"), failureThreshold: number("failureThreshold"),
	}
}

// learner models a learner that is never promoted and opens its ports after "opens" seconds. /readyz
// fails since 3.5.19, and a linearizable /health hangs while the learner catches up. The serializable
// /health and /livez succeed.
func learner(opens int) probeResult {
	return func(path string, second int) bool {
		switch path {
		case "/readyz", "/health", "/health?exclude=NOSPACE":
			return false
		}
		return second >= opens
	}
}

// These are kubeadm's probes since 1.31 (util/staticpod, 4 minutes by default).
var kubeadmStartup = kubeletProbe{path: "/readyz", delay: 10, period: 10, timeout: 15, failureThreshold: 24}
var kubeadmLiveness = kubeletProbe{path: "/livez", delay: 10, period: 10, timeout: 15, failureThreshold: 8}

func TestProbesDoNotRestartLearner(t *testing.T) {
	const hour = 3600
	for _, v := range everyVersion {
		s := kubeadmLike(v)
		s, err := s.For(startCP2)
		require.NoError(t, err)
		data, err := s.Render(StaticPod)
		require.NoError(t, err)
		startup, liveness := probesOf(t, data)
		for opens, what := range map[int]string{2: "at once", 15 * 60: "after 15 minutes", 30 * 60: "after 30 minutes"} {
			assert.Zero(t, countRestarts(startup, liveness, learner(opens), hour), "%s, its ports open %s", v, what)
		}
		assert.Zero(t, countRestarts(startup, liveness, learner(2), 24*hour), v)
	}
	assert.Equal(t, 14, countRestarts(kubeadmStartup, kubeadmLiveness, learner(2), hour), "kubeadm's probes restart a learner every four minutes")
}

func TestLivenessProbeRestartsHungProcess(t *testing.T) {
	s := kubeadmLike("3.7.3")
	s, err := s.For(startCP2)
	require.NoError(t, err)
	data, err := s.Render(StaticPod)
	require.NoError(t, err)
	startup, liveness := probesOf(t, data)
	hangs := func(_ string, second int) bool { return second > 5 && second < 600 }
	assert.Positive(t, countRestarts(startup, liveness, hangs, 900))
}

func TestStartupSecondsOverflowErrorStatesLimit(t *testing.T) {
	if strconv.IntSize == 32 {
		t.Skip("a 32-bit int cannot exceed the limit")
	}
	var faults Faults
	checkNumbers(Pod{StartupSeconds: math.MaxInt}, &faults)
	assert.ErrorContains(t, faults, "must be at most 21474836470, not 9223372036854775807")
}

func TestStartupSecondsSetsStartupProbeThreshold(t *testing.T) {
	s := kubeadmLike("3.7.3")
	s.Pod.StartupSeconds = 95
	s, err := s.For(startCP2)
	require.NoError(t, err)
	data, err := s.Render(StaticPod)
	require.NoError(t, err)
	startup, _ := probesOf(t, data)
	assert.Equal(t, 10, startup.failureThreshold)

	slow := learner(3 * 3600)
	for within, restarted := range map[int]bool{0: true, 3 * 3600: false} {
		s.Pod.StartupSeconds = within
		data, err := s.Render(StaticPod)
		require.NoError(t, err)
		startup, liveness := probesOf(t, data)
		assert.Equal(t, restarted, countRestarts(startup, liveness, slow, 4*3600) > 0, "the start takes three hours and StartupSeconds is %d", within)
	}
}

func TestProbePathsDependOnEtcdVersion(t *testing.T) {
	for v, want := range map[string][2]string{
		"3.4.13":        {"", "/health"},
		"3.4.16":        {"", "/health?exclude=NOSPACE"},
		"3.4.29":        {"/livez", "/readyz"},
		"3.5.2":         {"", "/health?exclude=NOSPACE"},
		"3.5.3":         {"/health?exclude=NOSPACE&exclude=CORRUPT&serializable=true", "/health?exclude=NOSPACE"},
		"3.5.10":        {"/health?exclude=NOSPACE&exclude=CORRUPT&serializable=true", "/health?exclude=NOSPACE"},
		"3.5.11":        {"/livez", "/readyz"},
		"3.6.0":         {"/livez", "/readyz"},
		"3.8.0-alpha.0": {"/livez", "/readyz"},
	} {
		assert.Equal(t, want, [2]string{livePath(version.MustParse(v)), readyPath(version.MustParse(v))}, v)
	}
}

func TestLivenessProbeUsesFirstMetricsURLOrFallsBackToPeerPort(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*Spec)
		want   target // the target of the liveness probe
	}{
		"default":               {func(*Spec) {}, target{"127.0.0.1", "HTTP", "/livez", 2381}},
		"another port":          {func(s *Spec) { s.MetricsURLs = []string{"http://10.0.0.2:9000", "http://127.0.0.1:2381"} }, target{"10.0.0.2", "HTTP", "/livez", 9000}},
		"IPv4 wildcard address": {func(s *Spec) { s.MetricsURLs = []string{"http://0.0.0.0:2381"} }, target{"127.0.0.1", "HTTP", "/livez", 2381}},
		"IPv6 wildcard address": {func(s *Spec) { s.MetricsURLs = []string{"http://[::]:2381"} }, target{"::1", "HTTP", "/livez", 2381}},
		"https":                 {func(s *Spec) { s.MetricsURLs = []string{"https://10.0.0.2:2381"} }, target{"10.0.0.2", "HTTPS", "/livez", 2381}},
		"no metrics":            {func(s *Spec) { s.Without = []string{"listen-metrics-urls"} }, target{"10.0.0.2", "", "", 2380}},
		"no metrics, wildcard peer address": {func(s *Spec) {
			s.Without, s.ListenPeerURLs = []string{"listen-metrics-urls"}, []string{"http://0.0.0.0:2390"}
		}, target{"127.0.0.1", "", "", 2390}},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := minimal("3.7.3").For(startPlain)
			require.NoError(t, err)
			tc.change(&s)
			r, _ := s.resolve()
			assert.Equal(t, tc.want, r.probesFor().live)
			pod := podTree(&r).Bytes()
			assert.Equal(t, tc.want.path == "", !bytes.Contains(pod, []byte("readinessProbe")))
		})
	}
}

func podWith(t *testing.T, change func(*Spec)) (Spec, error) {
	t.Helper()
	s := kubeadmLike("3.7.3")
	change(&s)
	s, err := s.For(startCP2)
	require.NoError(t, err)
	_, err = s.Render(StaticPod)
	return s, err
}

func TestCustomVolumesOverrideDefaultVolumes(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*Spec)
		want   []string // "MOUNTPATH NAME" of each expected volume
	}{
		"no custom volume":   {func(*Spec) {}, []string{"/var/lib/etcd etcd-data", "/etc/kubernetes/pki/etcd etcd-certs"}},
		"mounted at DataDir": {withVolume("disk", "/var/lib/etcd"), []string{"/etc/kubernetes/pki/etcd etcd-certs", "/var/lib/etcd disk"}},
		"mounted at DataDir with trailing slash": {func(s *Spec) {
			s.DataDir = "/var/lib/etcd/"
			withVolume("disk", "/var/lib/etcd/")(s)
		}, []string{"/etc/kubernetes/pki/etcd etcd-certs", "/var/lib/etcd disk"}},
		"parent of DataDir":          {withVolume("disk", "/var/lib"), []string{"/etc/kubernetes/pki/etcd etcd-certs", "/var/lib disk"}},
		"parent of the certificates": {withVolume("kubernetes", "/etc/kubernetes"), []string{"/var/lib/etcd etcd-data", "/etc/kubernetes kubernetes"}},
		"named etcd-certs":           {withVolume("etcd-certs", "/else"), []string{"/var/lib/etcd etcd-data", "/etc/kubernetes/pki/etcd etcd-certs-2", "/else etcd-certs"}},
		"WALDir inside DataDir":      {func(s *Spec) { s.WALDir = "/var/lib/etcd/wal" }, []string{"/var/lib/etcd etcd-data", "/etc/kubernetes/pki/etcd etcd-certs"}},
		"WALDir outside DataDir":     {func(s *Spec) { s.WALDir = "/wal/" }, []string{"/var/lib/etcd etcd-data", "/wal etcd-wal", "/etc/kubernetes/pki/etcd etcd-certs"}},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := podWith(t, tc.change)
			require.NoError(t, err)
			r, _ := s.resolve()
			var got []string
			for _, v := range r.allVolumes() {
				got = append(got, v.at()+" "+v.Name)
			}
			assert.Equal(t, tc.want, got)
		})
	}
}

func withVolume(name, at string) func(*Spec) {
	return func(s *Spec) {
		s.Pod.Volumes = append(s.Pod.Volumes, Volume{Name: name, HostPath: "/mnt/disk", MountPath: at})
	}
}

func TestRenderRequiresWritableVolumeForData(t *testing.T) {
	_, err := podWith(t, withVolume("etcd-data", "/else"))
	assert.ErrorContains(t, err, "DataDir: is in no volume")
	_, err = podWith(t, func(s *Spec) {
		s.WALDir = "/wal"
		withVolume("etcd-wal", "/else")(s)
	})
	assert.ErrorContains(t, err, "WALDir: is in no volume")
	_, err = podWith(t, func(s *Spec) {
		s.Pod.Volumes = []Volume{{Name: "disk", HostPath: "/var/lib", ReadOnly: true}}
	})
	assert.ErrorContains(t, err, "DataDir: is in volume disk, which is mounted read-only")
}

// Another patch release is accepted if it has the same flags and probes.
func TestRenderRejectsImageTagOfIncompatibleEtcdVersion(t *testing.T) {
	for image, want := range map[string]string{
		"etcd:3.7.3":                     "",
		"etcd:v3.7.3-0":                  "",
		"etcd:3.7.1":                     "", // 3.7.1 has the same flags and probes as 3.7.3
		"etcd:latest":                    "",
		"etcd":                           "",
		"etcd:3.6.16":                    "is etcd 3.6.16 by its tag",
		"etcd:3.8.0-alpha.0":             "is etcd 3.8.0-alpha.0 by its tag",
		"host:5000/etcd:v4.0.0@sha256:0": "is etcd 4.0.0 by its tag",
	} {
		_, err := podWith(t, func(s *Spec) { s.Pod.Image = image })
		if want == "" {
			assert.NoError(t, err, image)
			continue
		}
		assert.ErrorContains(t, err, want, image)
	}
	for pair, alike := range map[[2]string]bool{
		{"3.5.0", "3.5.35"}:  false, // patch releases added flags
		{"3.5.20", "3.5.21"}: true,
		{"3.5.10", "3.5.11"}: false, // 3.5.11 added /livez
		{"3.4.13", "3.4.45"}: false,
	} {
		assert.Equal(t, alike, sameRendering(version.MustParse(pair[0]), version.MustParse(pair[1])), pair)
	}
}

func TestSpecForRequiresListenURLsIfPeerURLIsHostname(t *testing.T) {
	start := startCP2
	start.PeerURLs, start.InitialCluster = []string{"https://cp-2.example:2380"}, "cp-2=https://cp-2.example:2380"
	_, err := kubeadmLike("3.7.3").For(start)
	assert.ErrorContains(t, err, `ListenPeerURLs[0]: must have an address to listen on, not the name "cp-2.example": set ListenPeerURLs, to https://0.0.0.0:2380 for example`)
	assert.ErrorContains(t, err, "set ListenClientURLs, to https://0.0.0.0:2379 for example")
}

func TestReadKeepsKubernetesDefaultsForOmittedPodFields(t *testing.T) {
	r, err := Read(StaticPod, "", []byte(pod("  - name: etcd\n    image: etcd\n    command: [etcd, --data-dir=/d]\n"+
		"    volumeMounts: [{name: data, mountPath: /d/}]\n  volumes: [{name: data, hostPath: {path: /mnt/}}]\n")))
	require.NoError(t, err)
	assert.Empty(t, r.Unplaced)
	r.Spec.Version = version.MustParse("3.6.16")
	data, err := r.Spec.Render(StaticPod)
	require.NoError(t, err)
	assert.Contains(t, string(data), "- hostPath:\n      path: /mnt\n    name: data\n", "no type")
	assert.Contains(t, string(data), "- mountPath: /d\n      name: data\n")
	assert.Contains(t, string(data), "imagePullPolicy: Always\n")
	assert.Contains(t, string(data), "namespace: default\n")
	assert.NotContains(t, string(data), "requests")
}

func TestCertificatesInOrBelowDataDirAreMountedOnce(t *testing.T) {
	for _, dir := range []string{"/var/lib/etcd", "/var/lib/etcd/pki"} {
		spec := hookSpec(t)
		spec.DataDir, spec.ClientTLS = "/var/lib/etcd", TLS{CertFile: dir + "/server.crt", KeyFile: dir + "/server.key"}
		spec, err := spec.For(startOf(twoMembers))
		require.NoError(t, err)
		pod, err := spec.Render(StaticPod)
		require.NoError(t, err)
		assert.Equal(t, 1, strings.Count(string(pod), "mountPath: "+dir+"\n"), dir)
	}
}
