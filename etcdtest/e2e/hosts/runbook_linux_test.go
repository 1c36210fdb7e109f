package hosts_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	asRoot     = "export ETCDCTL_USER=root:example; "
	planByUnit = "plan $SELF --unit etcd"
)

// saveProcedure writes a block of commands of docs/runbook.md to the host, and returns the command that runs it.
func (h *host) saveProcedure(name string) string {
	h.t.Helper()
	text, err := os.ReadFile(repository + "/docs/runbook.md")
	require.NoError(h.t, err)
	block := regexp.MustCompile("(?s)<!-- procedure: " + name + " -->\\s*```sh\r?\n(.*?)```").FindSubmatch(text)
	require.NotNil(h.t, block, "the runbook has no procedure %s", name)
	h.write("/tmp/"+name, string(block[1]))
	// Like an operator's shell, sh continues after a failed command.
	return fmt.Sprintf("env -C /tmp NAME=%s PEER_URL=%s ETCDCTL_ENDPOINTS=%s SNAPSHOT=/var/tmp/snapshot JOIN_UNIT=join sh -u %s",
		h.name, h.peerURL(), h.clientURL(), name)
}

// procedure runs a block of commands as the owner of Debian's data, with Debian's programs.
func (h *host) procedure(name string) result {
	h.t.Helper()
	return h.try("PATH=/usr/bin:/bin DATA_DIR=" + dataDir + "/default setpriv --reuid etcd --regid etcd --init-groups " + h.saveProcedure(name))
}

// joinAtBoot enables a service that repeats the command until it succeeds.
func (h *host) joinAtBoot(command string) {
	h.t.Helper()
	h.write("/etc/join.sh", command)
	h.write("/etc/systemd/system/join.service", `[Service]
ExecStart=/bin/bash /etc/join.sh
RemainAfterExit=yes
Restart=on-failure
RestartSec=1s

[Install]
WantedBy=multi-user.target
`)
	h.run("systemctl enable join")
}

// awaitJoinService waits until the service of joinAtBoot has succeeded.
func (h *host) awaitJoinService() {
	h.t.Helper()
	h.await("systemctl show -P SubState join | grep -x exited")
}

// stopUnits follows step 3 of the rebuild.
func (h *host) stopUnits() {
	h.t.Helper()
	h.run(h.saveProcedure("stop-join"))
	h.run(h.saveProcedure("stop-unit"))
}

// requireDataKeptInPlace requires that each block that copies or moves data refuses, because etcd runs.
func (h *host) requireDataKeptInPlace(procedure func(name string) result) {
	h.t.Helper()
	const listDirs = "find " + dataDir + " -type d -printf '%i %p\\n' | sort"
	before := h.run(listDirs)
	for _, name := range []string{"back-up", "revision", "force-new-cluster", "restore", "archive", "archive-wal"} {
		procedure(name).fails("^etcd still runs")
	}
	require.Equal(h.t, before, h.run(listDirs))
}

func (h *host) cyclePower() {
	h.t.Helper()
	h.powerCut()
	h.powerOn()
}

// The survivor's database has the last write, but its log does not record the commit. The second host has a DNS name.
func TestRunbookRebuildsDebianClusterWithAuthAfterPowerCut(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b := s.debianHost(), s.debianHost()
		for _, h := range s.hosts {
			h.run("echo " + b.address + " second.test >>/etc/hosts")
			h.write(unitFile+".d/stop.conf", "[Service]\nTimeoutStopSec=2s\n") // without a quorum, etcd 3.4 ignores SIGTERM
			h.run("systemctl daemon-reload")
		}
		joinB := asRoot + b.commandLine(a, "join "+b.name+" http://second.test:2380 --unit etcd --rejoin")
		a.etcdjoin(a, "init $SELF --unit etcd --rejoin").succeeds()
		a.run("etcdctl user add root:example; etcdctl user grant-role root root; etcdctl auth enable")
		b.run(joinB)
		a.joinAtBoot(asRoot + a.commandLine(b, joinByUnit))
		b.joinAtBoot(joinB)
		a.run(asRoot + "etcdctl snapshot save /var/tmp/snapshot; chown etcd /var/tmp/snapshot")
		a.run(asRoot + "etcdctl put last acknowledged")
		a.await("grep -q acknowledged " + dataDir + "/default/member/snap/db")
		a.powerCut()
		b.powerCut()

		a.powerOn()
		a.await("journalctl -qa -u etcd | grep -q 'publish error'")
		a.run("systemctl stop etcd; systemctl restart join") // the next attempt of the service starts etcd again
		a.await("! flock -ns " + dataDir + "/default/member/snap/db true")
		a.requireDataKeptInPlace(a.procedure)
		a.stopUnits()
		a.cyclePower()
		a.await("systemctl is-active multi-user.target")
		a.try("pidof etcd etcdjoin").fails()
		a.procedure("back-up").succeeds()
		a.procedure("revision").succeeds("REVISION")
		a.procedure("force-new-cluster").succeeds()
		require.NotContains(t, a.etcdjoin(b, planByUnit).succeeds(), "needs a quorum")
		a.try("ETCDCTL_USER=root:wrong " + a.commandLine(b, joinByUnit+" -o json")).fails(`"reason": ?"Denied"`)
		a.run("systemctl stop etcd")
		require.NotContains(t, a.etcdjoin(b, planByUnit).succeeds(), "needs a quorum")
		a.try(asRoot + a.commandLine(b, joinByUnit)).succeeds("voters: 1")

		b.powerOn() // a host that comes back later
		b.stopUnits()
		b.procedure("archive").succeeds()
		b.run(joinB)
		a.run(asRoot + "etcdctl put after rebuild")
		for _, h := range s.hosts {
			h.run(h.saveProcedure("start-join"))
			h.run("systemctl is-enabled etcd")
			h.cyclePower()
		}
		for _, h := range s.hosts {
			h.awaitJoinService()
			h.await(asRoot + "etcdctl get last | grep acknowledged")
			h.await(asRoot + "etcdctl get after | grep rebuild")
		}

		b.run("systemctl stop etcd") // the other voter responds, but cannot check a password
		b.try(joinB).succeeds("voters: 2")

		b.powerCut()
		a.stopUnits()
		a.etcdjoin(a, planByUnit).succeeds(`needs a quorum with voter \w+ \(host2, [^;]*\)\n`) // the database lists four voters
		a.procedure("restore").succeeds()
		a.try(asRoot + a.commandLine(a, joinByUnit)).succeeds("voters: 1")
		require.Empty(t, a.run(asRoot+"etcdctl get last"))
	})
}

// The pod runs Debian's etcd, because the hosts have only Debian's program for the restore.
func TestRunbookRebuildsPodWithSeparateWALAndJoinAtBoot(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		const join = "join $SELF --manifest " + podFile
		a := s.host()
		procedure := func(name string) result {
			return a.try("MANIFEST=" + podFile + " DATA_DIR=" + dataDir + " WAL_DIR=" + dataDir + "/log " + a.saveProcedure(name))
		}
		a.run("dpkg -x /opt/etcd-server_*.deb /tmp/package; install /tmp/package/usr/bin/etcd /usr/local/bin")
		release := a.run("etcd --version | sed -n 's/^etcd Version: //p'")
		a.run("ctr -n k8s.io images tag " + a.spec.Pod.Image + " " + imageRepository + "/etcd:" + release)
		changes := strings.NewReplacer("$RELEASE", release, "/readyz", "/health", "- etcd\n", "- etcd\n    - --wal-dir=/data/log\n")
		a.write(stoppedPodFile, a.expand(changes.Replace(existingPod)))
		a.etcdjoin(a, "init $SELF --manifest "+podFile).succeeds()
		a.joinAtBoot(a.commandLine(a, join))
		a.put("before")
		old := a.memberID()

		a.requireDataKeptInPlace(procedure)
		for _, name := range []string{"stop-join", "stop-pod", "back-up", "archive-wal", "force-new-cluster"} {
			procedure(name).succeeds()
		}
		a.etcdjoin(a, join).succeeds("voters: 1")
		procedure("start-join").succeeds()
		a.put("after")

		a.run("touch -d '1 hour ago' " + podFile)
		a.cyclePower()
		a.awaitJoinService()
		require.NotContains(t, a.run("journalctl -qa -u join"), "has not started etcd")
		require.NotEqual(t, old, a.memberID())
		require.Equal(t, []string{"after", "before"}, a.keys())
	})
}
