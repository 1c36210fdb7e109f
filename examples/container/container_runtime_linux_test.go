package container

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
)

const (
	// runtimeDirVar holds the directory for the runtime's files. It is set only in the isolated copy of the test.
	runtimeDirVar = "ETCDJOIN_RUNTIME_DIR"
	olderRelease  = "3.6.18"
	// imageVolume is a VOLUME of each image, as the data directory is in some public images.
	imageVolume = "/opt/volume"
	// podmanSettings avoid systemd, and use runc because crun refuses a mix of cgroup v1 and v2.
	podmanSettings = `containers = {log_driver = "k8s-file", default_ulimits = [], pids_limit = 0}
engine = {cgroup_manager = "cgroupfs", events_logger = "file", runtime = "runc"}
`
)

// withEachRuntime runs test with Docker and with Podman, each time in a copy of this program below isolate.sh.
func withEachRuntime(t *testing.T, test func(t *testing.T, program string)) {
	level.Need(t, level.All)
	for _, needs := range [][]string{{"docker", "dockerd"}, {"podman", "runc"}} {
		t.Run(needs[0], func(t *testing.T) {
			if dir := os.Getenv(runtimeDirVar); dir != "" {
				startRuntime(t, needs[0], dir)
				test(t, needs[0])
				return
			}
			t.Parallel()
			for _, program := range append(needs, "ip") {
				if _, err := exec.LookPath(program); err != nil {
					t.Skipf("needs the program %s", program)
				}
			}
			if os.Geteuid() != 0 {
				t.Skip("needs root")
			}
			etcdtest.Binary(t, olderRelease) // the copy has no network for a build
			etcdtest.Binary(t, fixture.Release)
			only := "-test.run=^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$"
			cmd := exec.Command("bash", "testdata/isolate.sh", os.Args[0], only, "-test.v", "-test.timeout=15m")
			namesOtherRuntime := regexp.MustCompile(`^(DOCKER|CONTAINERS?)_`).MatchString
			cmd.Env = append(slices.DeleteFunc(os.Environ(), namesOtherRuntime), runtimeDirVar+"="+t.TempDir())
			cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
			out, err := cmd.CombinedOutput()
			t.Logf("%s", out)
			require.NoError(t, err)
		})
	}
}

// startRuntime starts a runtime that keeps its files in dir, and imports an image of each release.
func startRuntime(t *testing.T, program, dir string) {
	for name, text := range map[string]string{
		"daemon.json":     "{}",
		"containers.conf": podmanSettings,
		"storage.conf":    fmt.Sprintf("storage = {driver = 'overlay', graphroot = %q, runroot = '/run/containers'}\n", dir+"/podman"),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	t.Setenv("CONTAINERS_CONF", dir+"/containers.conf")
	t.Setenv("CONTAINERS_STORAGE_CONF", dir+"/storage.conf")
	if program == "docker" {
		startDockerd(t, dir)
	}
	for _, release := range []string{olderRelease, fixture.Release} {
		// Like etcd's own image, this one has no shell. The binary may need the machine's C library.
		const script = `tar --create --dereference --absolute-names --transform="s|^$1$|usr/local/bin/etcd|;s|^/||" \
			"$1" $(ldd "$1" | grep -o '/[^ ]*') | "$0" import --change 'ENV PATH=/usr/local/bin' --change "VOLUME $3" - "$2"`
		out, err := exec.Command("bash", "-c", script, program, etcdtest.Binary(t, release), imageOf(release), imageVolume).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}

// startDockerd needs no cleanup, because isolate.sh ends all processes.
func startDockerd(t *testing.T, dir string) {
	const socket = "unix:///run/etcdjoin-docker.sock"
	t.Setenv("DOCKER_HOST", socket)
	t.Setenv("DOCKER_CONFIG", dir)
	log, err := os.Create(dir + "/dockerd.log")
	require.NoError(t, err)
	defer log.Close()
	daemon := exec.Command("dockerd", "--config-file="+dir+"/daemon.json", "--data-root="+dir+"/docker", "--host="+socket,
		"--iptables=false", "--ip6tables=false", "--bridge=none")
	daemon.Stderr = log
	require.NoError(t, daemon.Start())
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		err := exec.Command("docker", "version").Run()
		text, _ := os.ReadFile(log.Name())
		assert.NoError(t, err, "%s", text)
	}, 2*time.Minute, time.Second)
}

func imageOf(release string) string { return "localhost/etcd:" + release }
