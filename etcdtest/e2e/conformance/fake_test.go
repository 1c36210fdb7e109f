package conformance_test

import (
	"context"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// fakeBackend is the in-memory cluster of package clustertest.
type fakeBackend struct {
	*clustertest.Cluster
	version  version.Version
	founders []machine
	machines int
}

func newFakeBackend(r kit.Release, s clusterConfig) *fakeBackend {
	var urls []string
	for i := range s.voters {
		urls = append(urls, peerURL(i+1))
	}
	w := &fakeBackend{Cluster: clustertest.New(urls...), version: r.Version(), machines: s.voters}
	w.SetVersion(0, r.Version().String())
	if s.learners > 0 {
		w.SetLearnerLimit(s.learners)
	}
	w.SetStrict(!s.noStrictCheck)
	for i, e := range w.Members() {
		spec := member.StartSpec{Name: e.Name, MemberID: e.ID, PeerURLs: e.PeerURLs}
		w.founders = append(w.founders, &fakeMachine{w: w, number: i + 1, spec: spec, Host: w.Host(e.PeerURLs...)})
	}
	return w
}

func peerURL(number int) string { return fmt.Sprintf("http://10.0.0.%d:2380", number) }

func (w *fakeBackend) reportedVersion() version.Version { return w.version }

func (w *fakeBackend) voters() []machine { return w.founders }

func (w *fakeBackend) machine() machine {
	w.machines++
	name := fmt.Sprintf("m%d", w.machines)
	return &fakeMachine{w: w, number: w.machines, spec: member.StartSpec{Name: name}, Host: w.Host(peerURL(w.machines))}
}

func (w *fakeBackend) put(_ cluster.Target, n int) error {
	w.Put(n)
	return nil
}

func (w *fakeBackend) noticePauses() { w.Timing.Notice = peerReadTimeout }

func (w *fakeBackend) forceSnapshots() {
	w.Put(snapshotIndex)
	w.SnapshotJoin(true)
}

func (w *fakeBackend) partition(m machine) { w.CutPeer(m.(*fakeMachine).spec.MemberID) }

func (w *fakeBackend) blockIncoming(m machine) { w.OneWay(m.(*fakeMachine).spec.MemberID, true) }

func (w *fakeBackend) repair(m machine) {
	w.HealPeer(m.(*fakeMachine).spec.MemberID)
	w.OneWay(m.(*fakeMachine).spec.MemberID, false)
}

// fakeMachine is one host of a fakeBackend.
type fakeMachine struct {
	*clustertest.Host
	w      *fakeBackend
	number int
	spec   member.StartSpec // the StartSpec of the last start
}

func (m *fakeMachine) name() string { return m.spec.Name }

func (m *fakeMachine) peerURL() string { return peerURL(m.number) }

func (m *fakeMachine) clientURL() string { return fmt.Sprintf("http://10.0.0.%d:2379", m.number) }

func (m *fakeMachine) metricsURL() string { return fmt.Sprintf("http://10.0.0.%d:2381", m.number) }

func (m *fakeMachine) start(spec member.StartSpec) error {
	m.spec = spec
	return m.Start(context.Background(), spec)
}

func (m *fakeMachine) restart() error { return m.Start(context.Background(), m.spec) }

func (m *fakeMachine) kill() { m.w.Kill(m.spec.MemberID) }

func (m *fakeMachine) pause() { m.w.Pause(m.spec.MemberID) }

func (m *fakeMachine) resume() { m.w.Resume(m.spec.MemberID) }

func (m *fakeMachine) exit() (int, bool) {
	if e := m.Exited(context.Background()); e != nil {
		return e.Code, true
	}
	return 0, false
}
