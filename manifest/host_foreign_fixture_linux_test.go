package manifest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	joins "github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
	"github.com/etcdjoin/etcdjoin/member"
)

// The peer URLs of a cluster that another tool has installed. This host has the second one.
const (
	firstInstalledURL = "http://127.0.0.11:42380"
	ownInstalledURL   = "http://127.0.0.12:42380"
	thirdInstalledURL = "http://127.0.0.13:42380"

	ownInstalledClientURL = "http://127.0.0.12:42379"
)

// The paths that the hooks get, below the folder of a deployedHost.
const (
	hooksUnit       = "etc/etcd.service"
	hooksEnvFile    = "etcd.env"
	hooksPod        = "pods/etcd.yaml"
	hooksConfigFile = "etcd.conf.yaml"
)

// installedSettings returns the unsealed settings of the installed voter. format gets the name and the value of each.
func installedSettings(format string, spell func(name string) string) (all string) {
	for _, s := range [][2]string{
		{"name", "cp-2"},
		{"data-dir", "DIR/data"},
		{advertisePeer, ownInstalledURL},
		{listenPeer, ownInstalledURL},
		{listenClient, ownInstalledClientURL},
		{"advertise-client-urls", ownInstalledClientURL},
		{"initial-cluster", "a=" + firstInstalledURL + ",cp-2=" + ownInstalledURL + ",c=" + thirdInstalledURL},
		{"initial-cluster-state", "new"},
		{"quota-backend-bytes", "8589934592"},
	} {
		all += fmt.Sprintf(format, spell(s[0]), s[1])
	}
	return all
}

var (
	installedFlags     = installedSettings(" --%s=%s", strings.ToLower)
	installedKeys      = installedSettings("%s: %s\n", strings.ToLower)
	installedVariables = installedSettings("ETCD_%s=%s\n", func(name string) string { return strings.ToUpper(strings.ReplaceAll(name, "-", "_")) })
	installedPod       = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: etcd:3.7.3
    command:
    - etcd
` + installedSettings("    - --%s=%s\n", strings.ToLower) + `    volumeMounts:
    - {name: data, mountPath: DIR/data}
  volumes:
  - name: data
    hostPath: {path: DIR/data}
`
)

// installedUnit returns a handwritten unit. environmentFile is "" if it has none.
func installedUnit(environmentFile, flags string) string {
	if environmentFile != "" {
		environmentFile = "EnvironmentFile=DIR/" + environmentFile + "\n"
	}
	return "[Service]\nUser=etcd\n" + environmentFile + "ExecStart=/missing/etcd" + flags + "\n"
}

// A deployment is an etcd that another tool has installed.
type deployment struct {
	runs    string // the file that its supervisor reads; "" if the library cannot see its settings
	files   map[string]string
	configs string // the ready-made configs that a user may try on it
}

func unitDeployment(path, unit, configs string, otherFile ...string) deployment {
	d := deployment{path, map[string]string{path: unit}, "Systemd ExistingUnit " + configs}
	if len(otherFile) > 0 {
		d.files[otherFile[0]] = otherFile[1]
	}
	return d
}

var deployments = map[string]deployment{
	"package":                               unitDeployment("lib/etcd.service", installedUnit("default", ""), "ConfigFile Process", "default", installedVariables),
	"unit with flags":                       unitDeployment(hooksUnit, installedUnit("", installedFlags), "ConfigFile Process"),
	"unit with variables":                   unitDeployment(hooksUnit, installedUnit("env", ""), "", "env", installedVariables),
	"unit with default path":                unitDeployment(hooksUnit, installedUnit(hooksEnvFile, ""), "", hooksEnvFile, installedVariables),
	"unit with flags and default path":      unitDeployment(hooksUnit, installedUnit(hooksEnvFile, installedFlags), "", hooksEnvFile, "GOGC=50\n"),
	"unit beside unused file":               unitDeployment(hooksUnit, installedUnit("", installedFlags), "", hooksEnvFile, installedVariables),
	"unit with other name":                  unitDeployment("etc/etcd3.service", installedUnit("", installedFlags), ""),
	"unit with other name and default path": unitDeployment("etc/etcd3.service", installedUnit(hooksEnvFile, ""), "", hooksEnvFile, installedVariables),
	"unit with config file": unitDeployment(hooksUnit, installedUnit("", " --config-file=DIR/"+hooksConfigFile), "ConfigFile Process",
		hooksConfigFile, installedKeys),
	"pod":                 {hooksPod, map[string]string{hooksPod: installedPod}, "StaticPod ExistingPod Systemd"},
	"pod with other name": {"pods/etcd.manifest", map[string]string{"pods/etcd.manifest": installedPod}, "StaticPod ExistingPod"},
	"other supervisor":    {"", nil, "Systemd StaticPod ConfigFile Process"},
}

// A deployedHost has the files of a deployment, and the data of a voter that runs in an in-memory cluster.
type deployedHost struct {
	deployment
	t       *testing.T
	dir     string
	spec    Spec
	cluster *clustertest.Cluster
	unlock  func()               // nil while etcd is down
	change  func(*member.Config) // changes the config of each call; may be nil
	warned  string               // the warnings of the last call
	runErr  error                // the result of each request to start etcd
}

func onDeployedHost(t *testing.T, d deployment, test func(*deployedHost)) {
	t.Setenv("PATH", t.TempDir())
	h := &deployedHost{deployment: d, dir: filepath.Dir(unitWithFiles(t, d.files)), spec: hookSpec(t)}
	for _, dir := range []string{"etc", "lib", "pods", "data/member/snap"} {
		require.NoError(t, os.MkdirAll(h.at(dir), 0o700))
	}
	former := systemd.SearchPath
	systemd.SearchPath = []string{hostPath(h.at("etc")), hostPath(h.at("lib"))}
	defer func() { systemd.SearchPath = former }()
	require.NoError(t, os.Symlink("/bin/true", h.at("etcd")))
	h.spec.DataDir, h.spec.Unit = h.at("data"), Unit{EnvironmentFile: h.at(hooksEnvFile), Program: h.at("etcd")}
	h.spec.ListenClientURLs, h.spec.AdvertiseClientURLs = []string{ownInstalledClientURL}, []string{ownInstalledClientURL}
	h.spec.MetricsURLs = []string{"http://127.0.0.12:42381"}
	withData(t, h.spec)
	touch(t, h.spec.dataDir().database())
	synctest.Test(t, func(t *testing.T) {
		h.t, h.cluster = t, clustertest.NewInstant(firstInstalledURL, thirdInstalledURL)
		h.cluster.AddRaw(cluster.Member{ID: voter.MemberID, Name: "cp-2", PeerURLs: []string{ownInstalledURL}})
		h.startEtcd()
		defer h.stopEtcd()
		for _, m := range h.cluster.Members() {
			h.cluster.SetVersion(m.ID, "3.7.3")
		}
		time.Sleep(10 * time.Second)
		test(h)
	})
}

func (h *deployedHost) at(name string) string { return filepath.Join(h.dir, name) }

func (h *deployedHost) startEtcd() {
	if h.unlock == nil {
		h.cluster.Restart(voter.MemberID)
		h.unlock = lock(h.t, h.spec.dataDir().database())
	}
}

func (h *deployedHost) stopEtcd() {
	if h.unlock != nil {
		h.cluster.Kill(voter.MemberID)
		h.unlock()
		h.unlock = nil
	}
}

func (h *deployedHost) systemctl(_ context.Context, _ string, args ...string) error {
	if args[0] != "stop" && args[0] != "disable" {
		return h.runErr
	}
	if args[len(args)-1] == filepath.Base(h.runs) {
		h.stopEtcd()
	}
	return nil
}

// readyMade returns the result of the function with that name.
func (h *deployedHost) readyMade(kind string) (member.Config, error) {
	switch kind {
	case "Systemd":
		return h.spec.Systemd(h.at(hooksUnit), h.systemctl), nil
	case "StaticPod":
		return h.spec.StaticPod(h.at(hooksPod)), nil
	case "ConfigFile":
		run, stop := func(context.Context, bool) error { return h.runErr }, func(context.Context) error { h.stopEtcd(); return nil }
		return h.spec.ConfigFile(h.at(hooksConfigFile), run, stop), nil
	case "Process":
		return h.spec.Process(h.at(hooksConfigFile), &Process{Program: h.at("etcd")}), nil
	case "ExistingUnit":
		return ExistingUnit(h.t.Context(), h.at(h.runs), h.systemctl)
	}
	return ExistingPod(h.at(h.runs))
}

// config returns a ready-made config whose hooks also start and stop the in-memory voter.
func (h *deployedHost) config(kind string) member.Config {
	config, err := h.readyMade(kind)
	require.NoError(h.t, err)
	start, stop := config.Start, config.Stop
	config.Start = func(ctx context.Context, s member.StartSpec) error {
		err := start(ctx, s)
		if err == nil {
			h.startEtcd()
		}
		return err
	}
	config.Stop = func(ctx context.Context) error {
		err := stop(ctx)
		if _, missing := os.Stat(h.at(h.runs)); missing != nil { // as a kubelet does
			h.stopEtcd()
		}
		return err
	}
	config.DataDir, config.Exited, config.MetricsURL = h.cluster.Host(ownInstalledURL), nil, ""
	config.Observe = func(e member.Event) {
		if e.Kind == member.Warned && !strings.HasPrefix(e.Text, "cannot check") { // the in-memory host has no format and no ports
			h.warned += e.Text + "\n"
		}
	}
	if h.change != nil {
		h.change(&config)
	}
	return config
}

func (h *deployedHost) joiner(kind string) *joins.LearnerJoiner {
	h.warned = ""
	j, err := joins.NewJoiner(h.cluster, "cp-2", h.config(kind))
	require.NoError(h.t, err)
	return j
}

// call makes one of the calls "join", "steps" and "restart". The call "boot" is a join after etcd has ended.
func (h *deployedHost) call(verb, kind string) (err error) {
	ctx, cancel := context.WithTimeout(h.t.Context(), 3*time.Minute)
	defer cancel()
	switch j := h.joiner(kind); verb {
	case "restart":
		_, err = j.Restart(ctx, ownInstalledURL)
	case "steps":
		for did := (member.StepResult{}); err == nil && did.Did != member.DoDone; time.Sleep(did.After) {
			did, err = j.Step(ctx, ownInstalledURL, did.Memory)
		}
	case "boot":
		h.stopEtcd()
		fallthrough
	default:
		_, err = j.Join(ctx, ownInstalledURL)
	}
	return err
}

// nextSettings returns the settings of the old supervisor's next start; zero if the library cannot see them.
func (h *deployedHost) nextSettings() (next hostSettings) {
	switch {
	case strings.HasSuffix(h.runs, ".service"):
		next, _ = editedUnit{h.at("etc/" + filepath.Base(h.runs))}.load() // it hides a package's unit
		if !next.known() {
			next, _ = editedUnit{h.at(h.runs)}.load()
		}
	case h.runs != "":
		next, _ = location{StaticPod, h.at(h.runs)}.load()
	}
	return next
}

// keepsQuota reports whether the old supervisor's next start has the quota of the deployment.
func (h *deployedHost) keepsQuota() bool {
	next := h.nextSettings()
	return next.spec.get("quota-backend-bytes") != ""
}
