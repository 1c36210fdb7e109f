package hosts_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The same call runs on every host, so a restart with a bad setting would stop the whole cluster.
func TestHealthyVoterKeepsProcessAndFileIfCallerCannotReadCluster(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a := s.founder()
		pid, content := a.etcdPID(), a.read(a.settingsFile())
		requireUnchanged := func() {
			t.Helper()
			require.Equal(t, content, a.read(a.settingsFile()))
			require.Equal(t, pid, a.etcdPID())
		}
		a.spec.Settings["quota-backend-bytes"] = "1000000000"

		s.logf("STAGE: outdated endpoints")
		outdated := []string{"https://" + subnet + "254:2379"} // the bridge has no server
		a.install("join", options{Endpoints: outdated, NoPeerAccess: true, StallTimeout: 15 * time.Second}).fails("keeps the settings")
		requireUnchanged()

		s.logf("STAGE: rotated password")
		own := []string{a.clientURL()}
		a.enableLogin("current")
		a.install("join", options{Endpoints: own, Password: "former"}).fails("error Denied")
		requireUnchanged()

		a.install("join", options{Endpoints: own, Password: "current"}).succeeds()
		requireUnchanged()
	})
}

// enableLogin creates the user root. The test's own clients keep their access by the name in their certificate.
func (h *host) enableLogin(password string) {
	h.t.Helper()
	h.run(fmt.Sprintf(`export ETCDCTL_CACERT=%s ETCDCTL_CERT=%s ETCDCTL_KEY=%s ETCDCTL_ENDPOINTS=%s ETCDCTL_{DIAL,COMMAND}_TIMEOUT=1m
		etcdctl role add root
		for user in root %s254; do etcdctl user add $user:%s; etcdctl user grant-role $user root; done
		etcdctl auth enable`, caFile, certFile, keyFile, h.clientURL(), subnet, password))
}

// The only member crashes, so the cluster is unreadable too. etcd reads its peer certificate before it locks
// the database, and its client certificate after the election. In between, it resembles a healthy server.
func TestCorrectedSpecRepairsOnlyVoterInCrashLoop(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a := s.host()
		// A slow election keeps the database locked for longer.
		a.spec.Settings["heartbeat-interval"], a.spec.Settings["election-timeout"] = "500", "2500"
		a.install("found", options{}).succeeds()
		a.put("before the crashes")
		id, own := a.memberID(), []string{a.clientURL()}

		s.logf("STAGE: crash before the database is locked")
		a.crashWithMissingFile("peer.cert.file")
		a.install("restart", options{Endpoints: own}).succeeds()
		require.NotContains(t, a.read(a.settingsFile()), "missing")

		s.logf("STAGE: crash after the database is locked")
		a.crashWithMissingFile("cert.file")
		a.install("restart", options{Endpoints: own}).succeeds()
		require.NotContains(t, a.read(a.settingsFile()), "missing")

		require.Equal(t, id, a.memberID())
		s.requireWrites([]string{"before the crashes"}, a)
	})
}

// crashWithMissingFile restarts etcd with a wrong path in one setting, and waits for the pause between two crashes.
// The setting is a pattern that matches the name of the flag and that of the variable.
func (h *host) crashWithMissingFile(setting string) {
	h.t.Helper()
	missing := "missing-" + setting
	// The kubelet would read the temporary file of sed -i as a second pod.
	h.run(fmt.Sprintf(`sed -E '/(--|ETCD_)%s=/I s/peer\.crt/%s/' %s >/etc/edited; mv /etc/edited %[3]s`, setting, missing, h.settingsFile()))
	if h.site.needs == systemd {
		h.run("systemctl restart --no-block etcd")
		h.awaitLog(missing + ": no such file")
	} else { // the kubelet pauses only after the second exit
		h.await("grep -qs '" + missing + ": no such file' /var/log/pods/*/etcd/[1-9].log")
	}
	h.await("! pidof etcd")
}
