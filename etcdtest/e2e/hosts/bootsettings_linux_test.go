package hosts_test

import (
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/version"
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

// The outdated Spec listens on an address that no host has.
func TestVotersBootWithSettingsOfLastSuccessfulRestartAlthoughSpecIsOutdated(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a, b, c := s.founder(), s.voter(), s.voter()
		stopWrites := s.startWrites(a, b, c)

		s.logf("STAGE: one host gets a good setting, and another fails with a bad one")
		a.restartWithoutStoring(func() { a.spec.Settings["quota-backend-bytes"] = "1000000000" }, options{}).succeeds()
		b.restartWithoutStoring(func() { b.spec.Settings["log-outputs"] = dataDir + "/member" }, options{SkipRevert: true}).fails("etcd may be down")

		s.logf("STAGE: power cut")
		files := map[*host]string{a: a.read(a.settingsFile()), c: c.read(c.settingsFile())}
		for h := range files {
			h.spec.ListenClientURLs = []string{h.clientURL(), h.scheme + "://" + subnet + "253:2379"}
		}
		results := s.bootAfterPowerCut(options{})
		results[0].succeeds("warning: .*listen-client-urls.*until you call Restart")
		results[1].succeeds()
		results[2].succeeds("warning: .*listen-client-urls.*until you call Restart")
		for h, file := range files {
			require.Equal(t, file, h.read(h.settingsFile()))
		}
		require.NotContains(t, b.read(b.settingsFile()), "outputs")
		require.Equal(t, 1e9, a.metric("etcd_server_quota_backend_bytes"))
		s.requireWrites(stopWrites(), a, b, c)
	})
}

// The former release cannot read the data.
func TestPodKeepsNewReleaseAtBootIfUpgradeWasNotStored(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		h := s.host()
		h.installRelease(formerRelease)
		h.install("found", options{}).succeeds()
		alone := options{NoMargin: true, Endpoints: []string{h.clientURL()}}
		h.restartWithoutStoring(func() { h.installRelease(etcdRelease) }, alone).succeeds()
		h.awaitLog("updated storage version.*3.7")
		h.put("after the upgrade")

		s.bootAfterPowerCut(alone)[0].succeeds("the pod's image")
		require.Contains(t, h.read(podFile), "etcd:"+etcdRelease)
		s.requireWrites([]string{"after the upgrade"}, h)
	})
}

func TestOnlyVoterWithoutFileGetsNoPlainClientPortInPlaceOfTLS(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a := s.host()
		a.install("found", options{}).succeeds()
		a.put("stores the member's client URL")
		a.run("systemctl stop etcd; rm " + a.settingsFile())
		a.spec.ClientTLS = manifest.TLS{}
		a.spec.AdvertiseClientURLs, a.spec.ListenClientURLs = []string{"http://" + a.address + ":2379"}, nil
		a.install("join", options{Endpoints: []string{a.clientURL()}, StallTimeout: 10 * time.Second}).fails("keeps its clients on localhost")
		require.Regexp(t, `ETCD_LISTEN_CLIENT_URLS="?http://127.0.0.1:2379"?\n`, a.read(a.settingsFile()))
	})
}

// installByName makes a call with the host's name in its peer URL, and ip as its listen address.
func (h *host) installByName(verb, ip string) result {
	h.spec = manifest.Spec{
		Version: version.MustParse(etcdRelease), Unit: manifest.Unit{EnvironmentFile: envFile},
		ListenPeerURLs: []string{"http://" + ip + ":2380"}, ListenClientURLs: []string{"http://" + ip + ":2379"},
		AdvertiseClientURLs: []string{"http://" + ip + ":2379"},
	}
	address := h.address
	defer func() { h.address = address }()
	h.address = h.name
	return h.install(verb, options{Endpoints: []string{"http://" + h.name + ":2379"}, StallTimeout: 15 * time.Second})
}

// While the host's address is missing, the installer finds that of a local bridge.
func TestVoterMovesToOtherAddressOnlyAfterItsName(t *testing.T) {
	const other = "10.78.0.1"
	onSite(t, systemd, func(s *site) {
		h := s.bareHost()
		loseAddress := "systemctl stop etcd; ip addr del " + h.address + "/24 dev eth0"
		h.run("ip addr add " + other + "/32 dev lo")
		h.installByName("found", h.address).succeeds()

		s.logf("STAGE: the address is late")
		h.run(loseAddress)
		h.installByName("join", other).fails("keeps a listen address that this host lacks, because the name " + h.name + " .* still leads to " + h.address)
		h.run("ip addr add " + h.address + "/24 dev eth0")
		h.installByName("join", h.address).succeeds()
		require.NotContains(t, h.read(envFile), other)

		s.logf("STAGE: the name leads to the other address")
		h.run(loseAddress + "; sed -i s/" + h.address + "/" + other + "/ /etc/hosts")
		h.installByName("join", other).succeeds("so that file now has .*" + other)
	})
}
