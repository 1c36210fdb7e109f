package manifest

import (
	"context"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest/internal/process"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestURLsOfVoterChangeOnlyIfHostLacksTheirAddressAndHasTheRequestedOne(t *testing.T) {
	type urls = map[string]string
	// The host has NEW and SECOND. The member's peer URL has LISTED.
	addresses := strings.NewReplacer("OLD", "192.0.2.1", "NEW", "192.0.2.2", "SECOND", "192.0.2.3", "OTHER", "192.0.2.4", "LISTED", "192.0.2.5")
	isOwn := func(host string) bool { return host == "192.0.2.2" || host == "192.0.2.3" }
	for name, tc := range map[string]struct{ file, requested, want urls }{
		"new address": {
			urls{listenPeer: "http://OLD:2380", listenClient: "http://OLD:2379,http://127.0.0.1:2379", advertiseClient: "http://OLD:2379"},
			urls{listenPeer: "http://NEW:2380", listenClient: "http://NEW:2379,http://127.0.0.1:2379", advertiseClient: "http://NEW:2379"},
			urls{listenPeer: "http://NEW:2380", listenClient: "http://NEW:2379,http://127.0.0.1:2379", advertiseClient: "http://NEW:2379"},
		},
		"the Spec has lost TLS": {
			urls{listenClient: "http://127.0.0.1:2379,https://OLD:2379", advertiseClient: "https://OLD:2379"},
			urls{listenClient: "http://NEW:2479", advertiseClient: "http://NEW:2479"},
			urls{listenClient: "http://127.0.0.1:2379,https://NEW:2379", advertiseClient: "https://NEW:2379"},
		},
		"the Spec adds a port without TLS": {
			urls{listenClient: "https://OLD:2379"}, urls{listenClient: "https://NEW:2379,http://NEW:2479"}, urls{listenClient: "https://NEW:2379"},
		},
		"the Spec has TLS that the file lacks": {
			urls{listenClient: "http://OLD:2379"}, urls{listenClient: "https://NEW:2379"}, urls{listenClient: "http://NEW:2379"},
		},
		"clients on localhost": {
			urls{listenPeer: "http://OLD:2380", listenClient: "http://127.0.0.2:2379", advertiseClient: "http://OTHER:2379"},
			urls{listenPeer: "http://NEW:2380", listenClient: "http://NEW:2379", advertiseClient: "http://NEW:2379"},
			urls{listenPeer: "http://NEW:2380"},
		},
		"a new forwarded address": {
			urls{listenClient: "http://OLD:2379", advertiseClient: "http://OLD:2379,http://etcd.example:2379"},
			urls{listenClient: "http://NEW:2379", advertiseClient: "http://OTHER:12379"},
			urls{listenClient: "http://NEW:2379", advertiseClient: "http://etcd.example:2379,http://OTHER:12379"},
		},
		"one of two addresses is gone": {
			urls{listenClient: "http://OLD:2379,https://SECOND:2379"}, urls{listenClient: "http://SECOND:2379"}, urls{listenClient: "https://SECOND:2379"},
		},
		"the host has both addresses":  {urls{listenPeer: "http://SECOND:2380"}, urls{listenPeer: "http://NEW:2380"}, nil},
		"the host has neither address": {urls{listenPeer: "http://OLD:2380"}, urls{listenPeer: "http://OTHER:2380"}, nil},
		"the Spec has all addresses":   {urls{listenClient: "http://OLD:2379"}, urls{listenClient: "http://0.0.0.0:2379"}, nil},
		"the Spec has only localhost":  {urls{listenPeer: "http://OLD:2380"}, urls{listenPeer: "http://127.0.0.1:2380"}, nil},
		"the listed address is late":   {urls{listenPeer: "http://LISTED:2380"}, urls{listenPeer: "http://NEW:2380"}, nil},
		"etcd would exit nevertheless": {
			urls{listenPeer: "http://OLD:2380", listenClient: "http://OLD:2379"}, urls{listenPeer: "http://OTHER:2380", listenClient: "http://NEW:2379"}, nil,
		},
		"only an advertised address is foreign": {
			urls{listenClient: "http://0.0.0.0:2379", advertiseClient: "http://OTHER:2379"},
			urls{listenClient: "http://NEW:2379", advertiseClient: "http://NEW:2379"},
			nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			specOf := func(values urls) (s Spec) {
				for name, value := range values {
					s.set(name, addresses.Replace(value))
				}
				s.set(advertisePeer, addresses.Replace("http://LISTED:2380"))
				return s
			}
			got, want := addressChange{specOf(tc.file), specOf(tc.requested), isOwn}.settings(), specOf(tc.want)
			for _, name := range hostURLs {
				assert.Equal(t, want.get(name), got[name], name)
			}
		})
	}
}

func TestNameHasMovedUnlessItLeadsToLostAddressOrItsLookupFails(t *testing.T) {
	const own = "192.0.2.2"
	for name, tc := range map[string]struct {
		listener string
		found    []string
		err      error
		want     string // "" if the name has moved
	}{
		"new address":           {listenPeer, []string{own}, nil, ""},
		"no record":             {listenPeer, nil, &net.DNSError{IsNotFound: true}, ""},
		"lost address":          {listenPeer, []string{own, lostAddress}, nil, "still leads to " + lostAddress},
		"lost client address":   {listenClient, []string{lostAddress}, nil, "still leads to " + lostAddress},
		"network is still down": {listenPeer, nil, &net.DNSError{Err: "network is unreachable"}, "may still lead there"},
	} {
		change := addressChange{isOwn: func(host string) bool { return host == own }}
		change.now.set(tc.listener, "http://"+lostAddress+":2380")
		change.requested.set(advertisePeer, "http://etcd-0.test:2380")
		err := change.checkNameHasMoved(t.Context(), func(_ context.Context, host string) ([]string, error) {
			assert.Equal(t, "etcd-0.test", host)
			return tc.found, tc.err
		})
		if tc.want == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, tc.want, name)
		}
	}
}

// lostAddress is reserved for documentation, and no test connects to it.
const lostAddress = "203.0.113.77"

func (v *servedVoter) listenAt(scheme, ip string) {
	v.spec.ListenPeerURLs = []string{"http://" + ip + ":2380"}
	v.spec.AdvertiseClientURLs = []string{scheme + "://" + ip + ":2379"}
	v.spec.MetricsURLs = []string{"http://" + ip + ":2381"}
}

// onHostWithNewAddress runs test for each form, with a voter whose file has TLS and lostAddress. Its Spec has the address own.
func onHostWithNewAddress(t *testing.T, test func(t *testing.T, v *servedVoter, config func() member.Config, own string)) {
	own := ownAddress(t)
	for kind, hooks := range renderedHosts {
		t.Run(kind, func(t *testing.T) {
			v := &servedVoter{t, hookSpec(t), startOf(""), filepath.Join(t.TempDir(), "etcd.yaml")}
			v.start.Restart = true
			withData(t, v.spec)
			v.spec.ClientTLS = selfSignedFiles(t, own, 24*time.Hour)
			v.listenAt("https", lostAddress)
			config := func() member.Config { return hooks(v.spec, v.path, func(bool) {}) }
			_, file, err := startByJoin(t, config(), v.start)
			require.NoError(t, err)
			file.Served()
			v.listenAt("https", own)
			test(t, v, config, own)
		})
	}
}

func TestBootAtNewAddressWritesTheFileOfTheSpecAndWarnsOfMove(t *testing.T) {
	onHostWithNewAddress(t, func(t *testing.T, v *servedVoter, config func() member.Config, own string) {
		kept, _ := config().HostFile.(*hostFile).keptSettingsOf(t.Context(), memberOf(v.start))
		assert.Equal(t, v.spec.MetricsURLs, kept.spec.MetricsURLs, "a founder is awaited at this URL")
		before := read(t, v.path)
		warned, file, err := startByJoin(t, config(), v.start)
		require.NoError(t, err)
		assert.Regexp(t, "lacks a listen address of .*, so that file now has .*listen-peer-urls=http://"+own+":2380", warned)
		assert.NotContains(t, warned, "differs from the requested settings")
		assert.Equal(t, strings.ReplaceAll(before, lostAddress, own), read(t, v.path))
		assert.True(t, file.rendered.reproduces(InitialMember{Name: v.start.Name, PeerURLs: v.start.PeerURLs}))
	})
}

func TestBootAtNewAddressTakesNothingElseFromOutdatedSpec(t *testing.T) {
	for name, outdate := range map[string]func(v *servedVoter, own string){
		"no TLS":           func(v *servedVoter, own string) { v.spec.ClientTLS = TLS{}; v.listenAt("http", own) },
		"another data-dir": func(v *servedVoter, _ string) { v.spec.DataDir = v.t.TempDir() },
		"a faulty setting": func(v *servedVoter, _ string) { v.spec.Settings = map[string]string{"max-wals": "many"} },
	} {
		t.Run(name, func(t *testing.T) {
			onHostWithNewAddress(t, func(t *testing.T, v *servedVoter, config func() member.Config, own string) {
				outdate(v, own)
				want := strings.ReplaceAll(read(t, v.path), lostAddress, own)
				for range 2 { // the first start has not served
					warned, _, err := startByJoin(t, config(), v.start)
					require.NoError(t, err)
					assert.Contains(t, warned, "etcd keeps the settings in")
					assert.Equal(t, want, read(t, v.path))
				}
			})
		})
	}
}

func TestFailedStartAtNewAddressDoesNotLetNextBootApplyTheSpec(t *testing.T) {
	onHostWithNewAddress(t, func(t *testing.T, v *servedVoter, config func() member.Config, _ string) {
		v.spec.Settings = map[string]string{"log-level": "debug"}
		failing := config()
		file := failing.HostFile.(*hostFile)
		file.supervisor = customSupervisor{at: file.location, run: func(context.Context, bool) error { return assert.AnError }}
		_, _, err := startByJoin(t, failing, v.start)
		require.ErrorIs(t, err, assert.AnError)
		_, _, err = startByJoin(t, config(), v.start)
		require.NoError(t, err)
		assert.NotRegexp(t, "debug|"+lostAddress, read(t, v.path))
	})
}

func TestRunningVoterKeepsItsFileAtNewAddress(t *testing.T) {
	onHostWithNewAddress(t, func(t *testing.T, v *servedVoter, config func() member.Config, _ string) {
		v.run()
		before := read(t, v.path)
		warned, _, err := startByJoin(t, config(), v.start)
		require.NoError(t, err)
		assert.Contains(t, warned, "call Restart")
		assert.Equal(t, before, read(t, v.path))
	})
}

// A pod's record can be outdated, and its name server can need this cluster.
func TestBootAtNewAddressOutsideSystemdHostLooksUpNoName(t *testing.T) {
	if process.OnSystemdHost() {
		t.Skip("this is a systemd host")
	}
	onHostWithNewAddress(t, func(t *testing.T, v *servedVoter, config func() member.Config, _ string) {
		former := net.DefaultResolver
		t.Cleanup(func() { net.DefaultResolver = former })
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, assert.AnError }}
		v.write(v.path, []byte(strings.ReplaceAll(read(t, v.path), v.start.PeerURLs[0], "http://etcd-0.test:2380")))
		v.start.PeerURLs = []string{"http://etcd-0.test:2380"}
		warned, _, err := startByJoin(t, config(), v.start)
		require.NoError(t, err)
		assert.Contains(t, warned, "so that file now has")
		assert.NotContains(t, read(t, v.path), lostAddress)
	})
}
