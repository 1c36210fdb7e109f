package hosts_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// forTestHosts converts the names and addresses of the docs.
var forTestHosts = strings.NewReplacer("node-", "host", "10.0.0.", subnet)

// addReadmeProgram builds the README's samples. Only the name and the address of the host are changed.
func addReadmeProgram(t *testing.T) {
	dir, build := t.TempDir(), []string{"build", "-buildvcs=false", "-ldflags=-s -w", "-o", layer("usr/local/bin/readme")}
	for _, source := range []string{repository + "/examples/readme/ownclient.go", "testdata/readme/main.go"} {
		code, err := os.ReadFile(source)
		require.NoError(t, err)
		path := filepath.Join(dir, filepath.Base(source))
		require.NoError(t, os.WriteFile(path, []byte(forTestHosts.Replace(string(code))), 0o600))
		build = append(build, path)
	}
	mustRun(t, "go", build...)
}

func TestReadmesConfigForSystemdJoinsRestartsAndKeepsWipedVoterDown(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b := s.bareHost(), s.bareHost()
		a.run(fmt.Sprintf("systemd-run --unit=etcd etcd --name=%[1]s --data-dir=%[2]s --initial-cluster=%[1]s=%[3]s "+
			"--listen-peer-urls=%[3]s --initial-advertise-peer-urls=%[3]s --listen-client-urls=%[4]s --advertise-client-urls=%[4]s",
			a.name, dataDir, a.peerURL(), a.clientURL()))
		a.put("before the join")
		join := "readme " + a.clientURL() + " " + b.clientURL()
		b.try(join).succeeds("promoted")
		s.requireCluster(a, b)
		b.requireSealed("/etc/etcd/etcd.env")

		s.logf("STAGE: the same call with a running and with a stopped etcd")
		id, pid := b.memberID(), b.etcdPID()
		b.run(join)
		require.Equal(t, pid, b.etcdPID())
		b.run("systemctl stop etcd")
		b.run(join)
		require.Equal(t, id, b.memberID())

		s.logf("STAGE: power cut")
		b.powerCut()
		b.powerOn()
		b.run(join)
		s.requireCluster(a, b)

		s.logf("STAGE: wiped disk")
		b.powerCut()
		b.wipe(dataDir + "/member")
		b.powerOn()
		b.awaitLog("cannot fetch cluster info from peer urls")
	})
}
