package hosts_test

import (
	"maps"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// restartWithoutStoring calls Restart with a changed Spec. The next call gets the former Spec again.
func (h *host) restartWithoutStoring(change func(), o options) result {
	stored := h.spec
	defer func() { h.spec = stored }()
	h.spec.Settings = maps.Clone(stored.Settings)
	change()
	return h.install("restart", o)
}

// bootAfterPowerCut cuts the power of all hosts, and returns the results of their joins at the next boot.
func (s *site) bootAfterPowerCut(o options) []result {
	for _, h := range s.hosts {
		h.powerCut()
	}
	results := make([]result, len(s.hosts))
	var joins sync.WaitGroup
	for i, h := range s.hosts {
		h.powerOn()
		joins.Go(func() { results[i] = h.install("join", o) })
	}
	joins.Wait()
	return results
}

// docs/hosts.md advises storing the settings only after a successful Restart.
func TestPodsBootWithSettingsOfLastSuccessfulRestart(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		a, b, c := s.founder(), s.voter(), s.voter()
		stopWrites := s.startWrites(a, b, c)

		s.logf("STAGE: one host is killed before it stores a good setting, and another fails with a bad one")
		newQuota := func() { a.spec.Settings["quota-backend-bytes"] = "1000000000" }
		a.restartWithoutStoring(newQuota, options{}).succeeds()
		b.restartWithoutStoring(func() { b.spec.Settings["log-outputs"] = dataDir + "/member" }, options{}).fails("etcd may be down")

		s.logf("STAGE: power cut")
		for _, r := range s.bootAfterPowerCut(options{}) {
			r.succeeds()
		}
		require.NotContains(t, b.read(podFile), "log-outputs")

		s.logf("STAGE: the killed host repeats its change")
		a.restartWithoutStoring(newQuota, options{}).succeeds()
		require.Equal(t, 1e9, a.metric("etcd_server_quota_backend_bytes"))
		s.requireWrites(stopWrites(), a, b, c)
	})
}

// The former release cannot read the data. Join may refuse, or find the new server running.
func TestPodKeepsNewReleaseAtBootIfUpgradeWasNotStored(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		h := s.host()
		h.installRelease(formerRelease)
		h.install("found", options{}).succeeds()
		alone := options{NoMargin: true, Endpoints: []string{h.clientURL()}}
		h.restartWithoutStoring(func() { h.installRelease(etcdRelease) }, alone).succeeds()
		h.awaitLog("updated storage version.*3.7")
		h.put("after the upgrade")

		if r := s.bootAfterPowerCut(alone)[0]; r.err != nil {
			r.fails("error Skew")
		}
		require.Contains(t, h.read(podFile), "etcd:"+etcdRelease)
		s.requireWrites([]string{"after the upgrade"}, h)
	})
}
