package hosts_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/writes"
	"github.com/etcdjoin/etcdjoin/member"
)

// refusedBootstrap is etcd's error if it starts from a sealed file without data.
const refusedBootstrap = "cannot fetch cluster info from peer urls"

// requireSealed requires that the file's initial cluster has only this host, and the state "existing".
func (h *host) requireSealed(path string) {
	h.t.Helper()
	text := h.read(path)
	require.Regexp(h.t, `(?i)initial.cluster[=: "']+`+regexp.QuoteMeta(h.name+"="+h.peerURL())+`["'\s]`, text, "%s of %s must be sealed", path, h.name)
	require.Regexp(h.t, `(?i)initial.cluster.state[=: "']+existing`, text, "%s of %s must be sealed", path, h.name)
}

// settingsFile returns the file in which the installer writes etcd's settings.
func (h *host) settingsFile() string {
	if h.spec.Pod.Image == "" {
		return envFile
	}
	return podFile
}

// hostWithoutBlankLog boots a host whose pod restarts for its seal, because another user may write to the data directory.
func (s *site) hostWithoutBlankLog() *host {
	h := s.host()
	h.run("install -d -m 770 " + dataDir)
	return h
}

// A voter applies no write while it hashes its keys.
func TestPodStartsOnceSoThatNoVoterHashesDuringItsJoin(t *testing.T) {
	const hashes = "etcd_mvcc_hash_rev_duration_seconds_count"
	onSite(t, kubelet, func(s *site) {
		a, b, c := s.founder(), s.host(), s.hostWithoutBlankLog()
		for i := range 24 { // the library itself compares the keys of a smaller database
			_, err := a.client().Put(t.Context(), fmt.Sprint("big/", i), strings.Repeat("v", 1<<20))
			require.NoError(t, err)
		}
		a.outgrowLog()
		before := a.metric(hashes)
		require.NotContains(t, b.install("join", options{}).succeeds(), "its pod restarts once")
		b.requireSealed(podFile)
		require.Contains(t, b.read(podFile), "InitialCorruptCheck=true")
		s.requireCluster(a, b)
		require.Equal(t, before, a.metric(hashes))

		s.logf("STAGE: each restart makes the other voters hash")
		c.install("join", options{}).succeeds("its pod restarts once")
		require.Greater(t, a.metric(hashes), before)
		before = a.metric(hashes)
		b.install("restart", options{}).succeeds()
		require.Greater(t, a.metric(hashes), before)
	})
}

// Only a and c have a write. If the wiped c started under its old ID, b and c would form a quorum without it.
// leaveBlankLog interrupts a join after it has written the blank log and the pod, while the kubelet is stopped.
func (h *host) leaveBlankLog(voter *host) (learner uint64) {
	h.run("systemctl stop kubelet")
	h.install("join", options{KillAt: member.Started}).fails("killed at")
	h.requireSealed(podFile)
	members := voter.memberList().Members
	return members[slices.IndexFunc(members, (*pb.Member).GetIsLearner)].ID
}

// With the former ID, a return to the former path would start the voter without its writes.
func TestLearnerGetsNewIDIfDataDirectoryChangesAfterItsBlankLog(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		a, b := s.founder(), s.host()
		former := b.leaveBlankLog(a)
		b.spec.DataDir = dataDir + "2"
		b.install("join", options{AfterStart: "systemctl start kubelet"}).succeeds("lacks the blank log")
		s.requireCluster(a, b)
		require.NotEqualValues(t, former, b.memberID())
		b.run("test ! -e /etc/kubernetes/manifests/.etcd.yaml.blank")
	})
}

func TestJoinStopsRemovedLearnerThatRunsOnItsBlankLog(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		a, b := s.founder(), s.host()
		_, err := a.client().MemberRemove(t.Context(), b.leaveBlankLog(a))
		require.NoError(t, err)
		b.run("systemctl start kubelet")
		b.awaitPeerPort()
		b.install("join", options{}).succeeds()
		s.requireCluster(a, b)
	})
}

func TestWipedVoterStaysDownAndAcknowledgedWriteSurvives(t *testing.T) {
	const bootIsComplete = "systemctl is-active multi-user.target"
	underBoth(t, func(t *testing.T, s *site) {
		a, b, c := s.founder(), s.voter(), s.voter()
		for _, h := range s.hosts {
			h.requireSealed(h.settingsFile())
		}
		b.powerCut()
		a.put("acknowledged")
		a.powerCut()
		c.powerCut()
		c.wipe(dataDir + "/member")

		b.powerOn()
		b.awaitPeerPort()
		c.powerOn()
		c.awaitLog(refusedBootstrap)
		require.NoDirExists(t, c.disk(dataDir+"/member/wal"))
		if s.needs == systemd { // an etcd without a quorum delays the boot, unless it exits; see docs/hosts.md
			c.await(bootIsComplete)
			b.try("systemctl list-jobs").succeeds(`etcd\.service +start +running`, `multi-user\.target +start +waiting`)
			b.try("systemctl show --property After multi-user.target").succeeds(`\betcd\.service`)
		}

		a.powerOn()
		writes.RequireStored(t, []string{"acknowledged"}, b.keys())
		if s.needs == systemd {
			b.await(bootIsComplete)
		}
		c.install("join", options{Rejoin: true}).succeeds()
		s.requireWrites([]string{"acknowledged"}, a, b, c)
	})
}

func TestFounderKeepsRunningAfterFoundingAndStaysDownIfWiped(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a := s.founder()
		pid := a.etcdPID()
		if s.needs == kubelet { // with the old flags, the kubelet would still restart the server
			require.Contains(t, a.run("ps -ww -o args= "+pid), "--initial-cluster-state=existing")
		}
		a.install("found", options{}).succeeds()
		a.put("key")
		require.Equal(t, pid, a.etcdPID())

		a.powerCut()
		a.wipe(dataDir + "/member")
		a.powerOn()
		a.awaitLog(refusedBootstrap)
		a.install("found", options{}).fails("error DataLost")
	})
}

func TestJoinThatReturnsAtCaughtUpHasSealed(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a, b := s.founder(), s.host()
		b.install("join", options{ReturnAt: member.CaughtUp}).succeeds()
		b.requireSealed(b.settingsFile())
		pid := b.etcdPID()
		a.etcdjoin(a, "promote "+b.peerURL()).succeeds()
		s.requireCluster(a, b)
		require.Equal(t, pid, b.etcdPID())
	})
}

func TestPromoterOnLearnersHostSealsPodAndPromotes(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		a, b := s.founder(), s.host()
		b.install("promoter", options{}).succeeds()
		b.requireSealed(podFile)
		require.Contains(t, b.run("ps -ww -o args= "+b.etcdPID()), "--initial-cluster="+b.name+"="+b.peerURL()+" ")
		s.requireCluster(a, b)
	})
}

func TestInterruptedSealingOfPodIsCompletedByNextJoin(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		a, b := s.founder(), s.hostWithoutBlankLog()
		b.install("join", options{WithoutPodFile: "crash"}).fails("has disappeared")
		b.powerCut()
		a.put("while the learner is off")
		b.powerOn()
		b.install("join", options{}).succeeds()
		b.requireSealed(podFile)

		c := s.hostWithoutBlankLog()
		c.install("join", options{WithoutPodFile: "cancel"}).fails("has disappeared")
		c.run("test -e " + podFile)
		c.install("join", options{}).succeeds()
		c.requireSealed(podFile)
		s.requireCluster(a, b, c)
	})
}

// The kubelet is stopped after it has started the learner.
func TestUnresponsiveKubeletLeavesLearnerRunningUntilNextJoin(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		a, b := s.founder(), s.hostWithoutBlankLog()
		const stopKubelet = "until pidof etcd; do sleep .2; done; systemctl stop kubelet"
		b.install("join", options{AfterStart: stopKubelet}).fails("error NotLive: .*is not sealed: the kubelet did not stop the pod")
		require.Contains(t, b.read(podFile), a.peerURL())
		_, learners := a.members()
		require.Equal(t, []string{b.peerURL()}, learners)

		b.startKubelet()
		b.install("join", options{}).succeeds()
		b.requireSealed(podFile)
		s.requireCluster(a, b)
	})
}

func TestVotingJoinerSealsPodOfNewVoter(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		a, b, c := s.founder(), s.voter(), s.host()
		stopWrites := s.startWrites(a, b)
		c.install("join-as-voter", options{}).succeeds("the old server has ended")
		c.requireSealed(podFile)
		require.Contains(t, c.run("ps -ww -o args= "+c.etcdPID()), "--initial-cluster="+c.name+"="+c.peerURL()+" ")
		s.requireWrites(stopWrites(), a, b, c)
	})
}

// An earlier version of the library left the complete initial cluster in the file.
func TestJoinSealsFileOfRunningServiceWithoutRestart(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b := s.founder(), s.voter()
		b.run("sed -i '/^ETCD_INITIAL_CLUSTER=/s|host2=|host1=" + a.peerURL() + ",&|' " + envFile + "; systemctl restart etcd")
		require.Contains(t, b.read(envFile), a.peerURL())
		pid := b.etcdPID()
		b.install("join", options{}).succeeds()
		b.requireSealed(envFile)
		require.Equal(t, pid, b.etcdPID())

		b.run("echo ETCD_FORCE_NEW_CLUSTER=true >>" + envFile)
		b.install("join", options{}).succeeds("force-new-cluster was deleted from " + envFile)
		require.NotContains(t, b.read(envFile), "FORCE")
		require.Equal(t, pid, b.etcdPID())
	})
}

func TestReinstalledFounderFindsRebootedMemberWithoutQuorum(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b := s.founder(), s.voter()
		a.powerCut()
		b.powerCut()
		b.powerOn()
		b.awaitPeerPort()
		a.wipe("/")
		a.powerOn()
		a.installCertificates()
		a.install("found", options{}).fails("a cluster already exists")
		a.run("test ! -e " + unitFile)
	})
}
