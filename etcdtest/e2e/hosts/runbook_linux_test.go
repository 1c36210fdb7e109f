package hosts_test

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

const asRoot = "export ETCDCTL_USER=root:example; "

// procedure runs a block of commands of docs/runbook.md as the owner of Debian's data, with Debian's programs.
func (h *host) procedure(name string) result {
	h.t.Helper()
	text, err := os.ReadFile(repository + "/docs/runbook.md")
	require.NoError(h.t, err)
	block := regexp.MustCompile("(?s)<!-- procedure: " + name + " -->\\s*```sh\r?\n(.*?)```").FindSubmatch(text)
	require.NotNil(h.t, block, "the runbook has no procedure %s", name)
	h.write("/tmp/"+name, string(block[1]))
	return h.try(fmt.Sprintf("cd /tmp; setpriv --reuid etcd --regid etcd --init-groups env PATH=/usr/bin:/bin "+
		"NAME=%s PEER_URL=%s DATA_DIR=%s/default SNAPSHOT=/var/tmp/snapshot ETCDCTL_ENDPOINTS=%s sh -eu %s", h.name, h.peerURL(), dataDir, h.clientURL(), name))
}

// The survivor's database has the last write, but its log does not record the commit. The second host has a DNS name.
func TestRunbookRebuildsDebianClusterWithAuthAfterPowerCut(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b := s.debianHost(), s.debianHost()
		for _, h := range s.hosts {
			h.run("echo " + b.address + " second.test >>/etc/hosts")
		}
		joinB := asRoot + b.commandLine(a, "join "+b.name+" http://second.test:2380 --unit etcd --rejoin")
		a.etcdjoin(a, "init $SELF --unit etcd --rejoin").succeeds()
		a.run("etcdctl user add root:example; etcdctl user grant-role root root; etcdctl auth enable")
		b.run(joinB)
		a.run(asRoot + "etcdctl snapshot save /var/tmp/snapshot; chown etcd /var/tmp/snapshot")
		a.run(asRoot + "etcdctl put last acknowledged")
		a.await("grep -q acknowledged " + dataDir + "/default/member/snap/db")
		a.powerCut()
		b.powerCut()

		a.powerOn()
		a.await("journalctl -qa -u etcd | grep -q 'publish error'")
		a.run("systemctl kill -s KILL etcd; systemctl stop etcd")
		a.procedure("back-up").succeeds()
		a.procedure("revision").succeeds("REVISION")
		a.procedure("force-new-cluster").succeeds()
		a.try("ETCDCTL_USER=root:wrong " + a.commandLine(b, joinByUnit+" -o json")).fails(`"reason": ?"Denied"`)
		a.run("systemctl stop etcd")
		a.try(asRoot + a.commandLine(b, joinByUnit)).succeeds("voters: 1")

		b.powerOn() // a host that comes back later
		b.run("systemctl kill -s KILL etcd || true; systemctl stop etcd")
		b.procedure("archive").succeeds()
		b.run(joinB)
		for _, h := range s.hosts {
			h.await(asRoot + "etcdctl get last | grep acknowledged")
		}

		b.run("systemctl stop etcd") // the other voter responds, but cannot check a password
		b.try(joinB).succeeds("voters: 2")

		b.powerCut()
		a.run("systemctl kill -s KILL etcd; systemctl stop etcd")
		a.procedure("restore").succeeds()
		a.try(asRoot + a.commandLine(a, joinByUnit)).succeeds("voters: 1")
		require.Empty(t, a.run(asRoot+"etcdctl get last"))
	})
}
