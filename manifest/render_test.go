package manifest

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// checkGolden compares got with a golden file, or writes the file with -update.
func checkGolden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
		return
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err, "run with -update")
	assert.Equal(t, string(want), got)
}

// kubeadmLike returns a Spec with kubeadm's image and certificate paths.
func kubeadmLike(v string) Spec {
	return Spec{
		Version: version.MustParse(v),
		Pod:     Pod{Image: "registry.k8s.io/etcd:" + v + "-0"},
		ClientTLS: TLS{
			CertFile: "/etc/kubernetes/pki/etcd/server.crt", KeyFile: "/etc/kubernetes/pki/etcd/server.key",
			TrustedCAFile: "/etc/kubernetes/pki/etcd/ca.crt",
		},
		PeerTLS: TLS{
			CertFile: "/etc/kubernetes/pki/etcd/peer.crt", KeyFile: "/etc/kubernetes/pki/etcd/peer.key",
			TrustedCAFile: "/etc/kubernetes/pki/etcd/ca.crt",
		},
	}
}

var startCP2 = member.StartSpec{
	Name:           "cp-2",
	PeerURLs:       []string{"https://10.0.0.2:2380"},
	InitialCluster: "cp-1=https://10.0.0.1:2380,cp-2=https://10.0.0.2:2380",
}

// goldenSpecs returns the Specs that have golden files.
func goldenSpecs() map[string]Spec {
	specs := map[string]Spec{}
	for _, v := range []string{"3.4.13", "3.5.0", "3.5.5", "3.5.35", "3.6.16", "3.7.3", "3.8.0-alpha.0"} {
		specs["kubeadm-"+v] = kubeadmLike(v)
	}
	specs["bare-3.7.3"] = Spec{
		Version: version.MustParse("3.7.3"), Pod: Pod{Image: "etcd:mine", Requests: map[string]string{}},
		Without:     []string{"initial-corrupt-check", "watch-progress-notify-interval", "snapshot-count"},
		MetricsURLs: []string{"http://0.0.0.0:9379", "http://127.0.0.1:2381"},
		PeerTLS:     TLS{Auto: true},
	}
	full := kubeadmLike("3.6.16")
	full.DataDir, full.WALDir = "/data/etcd", "/fast/etcd wal"
	full.Settings = map[string]string{
		"quota-backend-bytes": "8589934592", "max-learners": "2", "log-outputs": "stderr,/var/log/etcd.log",
		"compact-hash-check-enabled": "true", "auto-compaction-retention": "5m", "initial-cluster-token": `o'ne "two"`,
		"peer-cert-allowed-hostname": "etcd.example", "socket-reuse-port": "true",
	}
	full.Unknown = map[string]string{"new-flag": "7", setting.FeatureGates: "NewGate=false"}
	full.PeerTLS.CertFile, full.PeerTLS.KeyFile = "/etc/peer/tls.crt", "/etc/peer/tls.key"
	full.Pod.Limits = map[string]string{"memory": "8Gi"}
	full.Pod.Labels = map[string]string{"team": "storage"}
	full.Pod.Annotations = map[string]string{"note": "yes"}
	full.Pod.Env = []EnvVar{{"GOGC", "50"}}
	full.Pod.Volumes = []Volume{{Name: "localtime", HostPath: "/etc/localtime", Type: "File", ReadOnly: true}}
	specs["full-3.6.16"] = full
	return specs
}

func TestRenderMatchesGoldenFiles(t *testing.T) {
	ends := map[Form]string{StaticPod: "pod.yaml", ConfigFile: "conf.yaml", Environment: "env"}
	for name, s := range goldenSpecs() {
		for form, end := range ends {
			t.Run(name+" "+string(form), func(t *testing.T) {
				s, err := s.For(startCP2)
				require.NoError(t, err)
				data, err := s.Render(form)
				require.NoError(t, err)
				checkGolden(t, filepath.Join("testdata/render", name+"."+end), string(data))
			})
		}
	}
}

func TestRenderWithIPv6URLsMatchesGoldenFile(t *testing.T) {
	s := kubeadmLike("3.7.3")
	s, err := s.For(member.StartSpec{
		Name: "cp-2", PeerURLs: []string{"https://[2001:db8::2]:2380"},
		InitialCluster: "cp-1=https://[2001:db8::1]:2380,cp-2=https://[2001:db8::2]:2380",
	})
	require.NoError(t, err)
	data, err := s.Render(StaticPod)
	require.NoError(t, err)
	checkGolden(t, "testdata/render/ipv6-3.7.3.pod.yaml", string(data))
}

func TestUnitFileMatchesGoldenFiles(t *testing.T) {
	for name, u := range map[string]Unit{
		"default": {},
		"own":     {Program: "/opt/etcd/bin/etcd", EnvironmentFile: "/etc/default/etcd@2", User: "etcd", Group: "etcd"},
	} {
		data, err := Spec{Unit: u}.UnitFile()
		require.NoError(t, err)
		checkGolden(t, filepath.Join("testdata/render", name+".service"), string(data))
	}
}

// Each file in testdata/files is a script. It starts with "form F", then "read", "set NAME VALUE"
// or "migrate VERSION [IMAGE|keep]". The input follows "-- in --". The expected output follows "--
// out --"; -update writes it if it is missing, and otherwise renews only its messages.
func TestReadEditAndMigrateMatchGoldenFiles(t *testing.T) {
	files, err := filepath.Glob("testdata/files/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			data, err := os.ReadFile(file)
			require.NoError(t, err)
			head, rest, ok := strings.Cut(string(data), "-- in --\n")
			require.True(t, ok)
			in, recorded, _ := strings.Cut(rest, "-- out --\n")
			out := runScript(t, head, in)
			if recorded != "" {
				require.Equal(t, withoutMessages(recorded), withoutMessages(out), "-update renews only messages: to accept this, delete the recorded output")
			}
			checkGolden(t, file, head+"-- in --\n"+in+"-- out --\n"+out)
		})
	}
}

var (
	errorMessage    = regexp.MustCompile(`(?ms)^(error:) .*`)
	unplacedMessage = regexp.MustCompile(`(?m)^(unplaced:) .*`)
	changeMessage   = regexp.MustCompile(`( -> .*?) \(.*\)`)
)

// withoutMessages returns the output of a script without the wording of its errors and explanations.
func withoutMessages(out string) string {
	for _, message := range []*regexp.Regexp{errorMessage, unplacedMessage, changeMessage} {
		out = message.ReplaceAllString(out, "$1")
	}
	return out
}

func TestUpdateRenewsOutputOfScriptOnlyIfMessagesDiffer(t *testing.T) {
	for _, tc := range []struct {
		recorded, out string
		renews        bool
	}{
		{"error: wrong\n", "error: invalid\nand unknown\n", true},
		{"removed a: 1 ->  (old)\n", "removed a: 1 ->  (obsolete)\n", true},
		{"removed a: 1 ->  (old) LOST\n", "removed a: 1 ->  (old)\n", false},
		{"error: wrong\n", "name: a\n", false},
		{"initial-cluster-state: existing\n", "initial-cluster-state: new\n", false},
	} {
		assert.Equal(t, tc.renews, withoutMessages(tc.recorded) == withoutMessages(tc.out), "%q becomes %q", tc.recorded, tc.out)
	}
}

func runScript(t *testing.T, head, in string) string {
	t.Helper()
	var form Form
	set := map[string]string{}
	for line := range strings.SplitSeq(head, "\n") {
		verb, rest, _ := strings.Cut(line, " ")
		switch verb {
		case "form":
			form = Form(rest)
		case "set":
			name, value, _ := strings.Cut(rest, " ")
			set[name] = value
		case "read":
			return scriptRead(form, in)
		case "migrate":
			return scriptMigrate(form, in, rest)
		}
	}
	out, err := Edit(form, "file", []byte(in), set)
	return string(out) + errorLine(err)
}

func errorLine(err error) string {
	if err == nil {
		return ""
	}
	return "error: " + err.Error() + "\n"
}

func scriptRead(form Form, in string) string {
	r, err := Read(form, "file", []byte(in))
	if err != nil {
		return errorLine(err)
	}
	var b strings.Builder
	known := r.Spec.Version
	if known.IsZero() {
		r.Spec.Version = version.MustParse("3.6.16")
	}
	state := r.Spec.InitialClusterState
	r.Spec.InitialClusterState = existing
	settings, err := r.Spec.allSettings()
	for _, s := range settings {
		fmt.Fprintf(&b, "%s %s\n", s.Name, s.Value)
	}
	fmt.Fprintf(&b, "state %q\n", state)
	for _, name := range slices.Sorted(maps.Keys(r.Spec.Unknown)) {
		value := r.Spec.Unknown[name]
		fmt.Fprintf(&b, "unknown %s %s\n", name, value)
	}
	if !known.IsZero() {
		fmt.Fprintf(&b, "version %s\n", known)
	}
	for _, u := range r.Unplaced {
		fmt.Fprintf(&b, "unplaced: %s\n", u)
	}
	return b.String() + errorLine(err)
}

func scriptMigrate(form Form, in, rest string) string {
	to, image, _ := strings.Cut(rest, " ")
	m := Migration{To: version.MustParse(to), Image: image}
	if image == "keep" {
		m.Image, m.KeepImage = "", true
	}
	out, changes, err := Migrate(form, "file", []byte(in), m)
	if err != nil {
		return errorLine(err)
	}
	var b strings.Builder
	b.Write(out)
	b.WriteString("-- changes --\n")
	for _, c := range changes {
		lost := ""
		if c.Lost {
			lost = " LOST"
		}
		fmt.Fprintf(&b, "%s %s: %s -> %s (%s)%s\n", c.Kind, c.Setting, c.From, c.To, c.Why, lost)
	}
	return b.String()
}

// sourceError requires err to be a *SourceError and returns it.
func sourceError(t *testing.T, err error) *SourceError {
	t.Helper()
	var source *SourceError
	require.True(t, errors.As(err, &source), "%v", err)
	return source
}

// everyVersion has each minor release of etcd, and patch releases before and after changes to flag names.
var everyVersion = []string{
	"3.4.0", "3.4.13", "3.4.45", "3.5.0", "3.5.5", "3.5.10", "3.5.16", "3.5.35", "3.6.0", "3.6.16", "3.7.3", "3.8.0-alpha.0",
}

// hardToQuote lists strings that are hard to quote. Each file type (Form) must preserve them.
var hardToQuote = []string{
	"plain", "with space", `"quoted"`, `it's`, `back\slash`, "$HOME", "$(POD_IP)", "$$", "`cmd`", "%n", "#no comment", "a: b",
	"- item", "{a: b}", "[x]", "*alias", "&anchor", "!tag", "| block", "null", "yes", "on", "1e3", "0x10", "007", "1.5", "12:30:45",
	"é", "日本", "a#b", "a;b", "=x", "--flag", "@at", "{\"maxsize\":100}", "~", "a\u00a0b", "2001-01-01",
}

// fixedValues has values that every release accepts, for settings with their own syntax.
var fixedValues = map[string]string{
	"log-outputs": "stdout", "auth-token": "simple", "auto-compaction-retention": "8", "distributed-tracing-sampling-rate": "100",
	"client-cert-allowed-hostname": "a", "peer-cert-allowed-cn": "b", "enable-log-rotation": "false", "enable-v2": "false",
}

func randomValue(rnd *rand.Rand, s setting.Spelling) string {
	if allowed := setting.Choices[s.Name]; allowed != nil {
		return allowed[0].Value
	}
	if value, ok := fixedValues[s.Name]; ok {
		return value
	}
	switch s.Kind {
	case setting.Number, setting.Number32:
		return fmt.Sprint(1 + rnd.IntN(1_000_000))
	case setting.Signed:
		return fmt.Sprint(rnd.IntN(2_000_000) - 1_000_000)
	case setting.Boolean:
		return fmt.Sprint(rnd.IntN(2) == 0)
	case setting.Duration:
		return fmt.Sprintf("%dms", 1+rnd.IntN(10_000_000))
	case setting.URLs, setting.Origins:
		return fmt.Sprintf("http://127.0.0.%d:%d", rnd.IntN(255), 1+rnd.IntN(60000))
	case setting.Commas, setting.List:
		return fmt.Sprintf("w%d,v%d", rnd.IntN(10), rnd.IntN(10))
	}
	return hardToQuote[rnd.IntN(len(hardToQuote))]
}

// neverRandom lists the settings that randomSpec omits, because they have additional validation rules.
var neverRandom = []string{
	"force-new-cluster", "proxy", "discovery", "discovery-srv", "discovery-endpoints", "logger", "heartbeat-interval",
	"election-timeout", "tls-min-version", "tls-max-version", "cipher-suites", "enable-lease-checkpoint-persist",
	"peer-cert-allowed-hostname", "discovery-token", "discovery-proxy",
}

func randomSpec(rnd *rand.Rand, v version.Version) Spec {
	s := Spec{
		Version:  v,
		Settings: map[string]string{},
		Pod:      Pod{Image: "registry.k8s.io/etcd:" + v.String()},
	}
	if rnd.IntN(2) == 0 {
		s.ClientTLS = TLS{CertFile: "/pki/etcd/server.crt", KeyFile: "/pki/etcd/server.key", TrustedCAFile: "/pki/etcd/ca.crt"}
		s.PeerTLS = TLS{CertFile: "/pki/peer/peer.crt", KeyFile: "/pki/peer/peer.key", TrustedCAFile: "/pki/etcd/ca.crt"}
	}
	if rnd.IntN(3) == 0 {
		s.WALDir = "/var/lib/wal " + hardToQuote[rnd.IntN(3)]
	}
	for _, name := range slices.Sorted(maps.Keys(setting.ByName)) {
		rows := setting.ByName[name]
		_, has := setting.Spell(name, v)
		if fieldOf(name) == nil && has && rnd.IntN(3) == 0 && !slices.Contains(neverRandom, name) {
			s.Settings[name] = randomValue(rnd, rows[0])
		}
	}
	if rnd.IntN(2) == 0 {
		s.Pod = randomPod(rnd, s.Pod.Image)
	}
	for _, name := range []string{"some-flag", "x1"} {
		if rnd.IntN(3) == 0 {
			s.Unknown = map[string]string{name: hardToQuote[rnd.IntN(len(hardToQuote))]}
		}
	}
	return s
}

func randomPod(rnd *rand.Rand, image string) Pod {
	word := func() string { return hardToQuote[rnd.IntN(len(hardToQuote))] }
	number := rnd.IntN(1000)
	return Pod{
		Image:           image,
		ImagePullPolicy: "Always",
		Program:         "/usr/local/bin/etcd",
		Name:            "etcd-x",
		Namespace:       "etcd",
		Labels:          map[string]string{"x": []string{"y", "1e3", "null", "007", "a.b_c-d"}[rnd.IntN(5)]},
		Annotations:     map[string]string{"example.com/" + "y": word(), "z": word()},
		PriorityClass:   "high",
		Priority:        &number,
		Requests:        map[string]string{},
		Limits:          map[string]string{"cpu": "2", "memory": "2Gi"},
		Volumes: []Volume{
			{Name: "etcd-data", HostPath: "/mnt/disk 1", MountPath: "/var/lib/etcd"},
			{Name: "localtime", HostPath: "/etc/localtime", Type: "File", ReadOnly: true},
		},
		Env:            []EnvVar{{"GOGC", "50"}, {"X", word()}, {"EMPTY", ""}},
		StartupSeconds: 10 * (1 + number),
	}
}

func randomStart(rnd *rand.Rand) member.StartSpec {
	name := []string{"cp-2", "default", "höst", "a b", "null", "0x10", "it's"}[rnd.IntN(7)]
	own := []string{"http://10.0.0.2:2380"}
	if rnd.IntN(2) == 0 {
		own = []string{"http://[2001:db8::2]:2380", "http://10.0.0.2:2380"}
	}
	cluster, err := BuildInitialCluster(InitialMember{Name: name, PeerURLs: own}, []InitialMember{
		{Name: "cp-1", PeerURLs: []string{"http://10.0.0.1:2380"}}, {PeerURLs: []string{"https://cp-3:2380"}},
	})
	if err != nil {
		panic(err)
	}
	return member.StartSpec{Name: name, PeerURLs: own, InitialCluster: cluster.String()}
}

// rereadAll renders s as arguments and in each form, and reads the results back.
func rereadAll(t *testing.T, s Spec) map[string]Reading {
	t.Helper()
	readings := map[string]Reading{}
	args, err := s.Args()
	require.NoError(t, err)
	readings["args"], err = ReadArgs(args)
	require.NoError(t, err)
	for _, form := range []Form{StaticPod, ConfigFile, Environment} {
		data, err := s.Render(form)
		if form == ConfigFile && err != nil {
			require.ErrorIs(t, err, ErrUnsupported)
			continue
		}
		require.NoError(t, err)
		again, err := s.Render(form)
		require.NoError(t, err)
		require.Equal(t, string(data), string(again))
		readings[string(form)], err = Read(form, "", data)
		require.NoError(t, err, "%s", data)
	}
	return readings
}

func TestRenderThenReadPreservesKnownSettingsInEveryFileType(t *testing.T) {
	level.Need(t, level.Medium)
	t.Parallel()
	rnd := rand.New(rand.NewPCG(1, 2))
	files := 0
	for _, name := range everyVersion {
		v := version.MustParse(name)
		for range 25 {
			s, err := randomSpec(rnd, v).For(randomStart(rnd))
			require.NoError(t, err)
			want, err := s.allSettings()
			require.NoError(t, err)
			for form, r := range rereadAll(t, s) {
				files++
				unknown := s.Unknown
				if form == string(ConfigFile) || form == string(Environment) {
					// In these forms, etcd ignores unknown settings or only warns about them.
					assert.Len(t, r.Unplaced, len(s.Unknown), form)
					unknown = nil
				} else {
					assert.Empty(t, r.Unplaced, form)
				}
				if form == string(StaticPod) {
					assert.Equal(t, v, r.Spec.Version)
					assert.Equal(t, s.Pod, r.Spec.Pod)
				}
				r.Spec.Version = v
				got, err := r.Spec.allSettings()
				require.NoError(t, err, form)
				require.Equal(t, want, withoutAddedDefault(Form(form), v, s, got), "%s of %s", form, name)
				require.Equal(t, unknown, r.Spec.Unknown, form)
			}
		}
	}
	t.Logf("%d files read back", files)
}

// withoutAddedDefault removes the default that Render adds only to the config file of 3.4.
func withoutAddedDefault(form Form, v version.Version, s Spec, settings []namedValue) []namedValue {
	if _, given := s.Settings[onlyFlagDefault]; given || form != ConfigFile || !before35.Has(v) {
		return settings
	}
	return slices.DeleteFunc(settings, func(s namedValue) bool { return s.Name == onlyFlagDefault })
}

func TestArgsUseOnlyFlagsThatVersionSupports(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	for _, name := range everyVersion {
		v := version.MustParse(name)
		file := "testdata/servers/" + name + ".txt"
		if name == "3.4.0" || name == "3.4.45" || name == "3.5.5" {
			continue // testdata/servers has no file for these versions
		}
		server := readServerSettings(t, file)
		for range 25 {
			s := randomSpec(rnd, v)
			s.Unknown = nil
			s, err := s.For(randomStart(rnd))
			require.NoError(t, err)
			args, err := s.Args()
			require.NoError(t, err)
			for _, arg := range args {
				flag, value, _ := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
				require.True(t, server["flag "+flag], "%s: %s", name, arg)
				if flag == setting.FeatureGates {
					gates, err := parseGates(value)
					require.NoError(t, err)
					for _, g := range gates {
						require.True(t, server["gate "+g.Name], "%s: %s", name, arg)
					}
				}
			}
		}
	}
}
