package manifest_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

var filesWithCA = manifest.TLS{CertFile: "/pki/etcd.crt", KeyFile: "/pki/etcd.key", TrustedCAFile: "/pki/ca.crt"}

func hostWith(t *testing.T, spec manifest.Spec) member.Config {
	spec.Version, spec.DataDir = version.MustParse("3.7.5"), t.TempDir()
	return spec.ConfigFile(filepath.Join(t.TempDir(), "etcd.yaml"), func(context.Context, bool) error { return nil }, nil)
}

// planBeside returns the plan for a join at 127.0.0.3, beside a voter with that scheme for peers and these client URLs.
func planBeside(t *testing.T, config member.Config, peerScheme string, clientURLs ...string) member.Plan {
	c := clustertest.NewInstant(peerScheme + "://127.0.0.2:1")
	c.SetClientURLs(c.Leader(), clientURLs...)
	joiner, err := learner.NewJoiner(wrap.Networked{Cluster: c}, "b", config)
	require.NoError(t, err)
	plan, err := joiner.Plan(t.Context(), peerScheme+"://127.0.0.3:2380")
	require.NoError(t, err)
	return plan
}

const secureVoter, plainVoter = "https://127.0.0.2:1", "http://127.0.0.2:1"

func TestAdvertisedHTTPIsRefusedOnlyIfVotersRequireTLS(t *testing.T) {
	onlyPeerTLS := hostWith(t, manifest.Spec{PeerTLS: filesWithCA})
	refused := planBeside(t, onlyPeerTLS, "https", secureVoter).Why
	require.ErrorIs(t, refused, openport.Err)
	assert.Equal(t, member.ReasonOf(cluster.ErrTLS), member.ReasonOf(refused))
	assert.Regexp(t, "at http://127.0.0.3:2379 without TLS. Next: use https with cert-file", refused)
	assert.ErrorIs(t, planBeside(t, onlyPeerTLS, "https", "http://127.0.0.1:1").Why, openport.Err, "the voter serves only local clients")

	local := []string{"http://127.0.0.1:2379"}
	for name, plan := range map[string]member.Plan{
		"no TLS":                planBeside(t, hostWith(t, manifest.Spec{}), "http", plainVoter),
		"TLS only for peers":    planBeside(t, onlyPeerTLS, "https", plainVoter),
		"during a move to TLS":  planBeside(t, onlyPeerTLS, "https", plainVoter, secureVoter),
		"only local clients":    planBeside(t, hostWith(t, manifest.Spec{PeerTLS: filesWithCA, AdvertiseClientURLs: local}), "https", local...),
		"http on localhost too": planBeside(t, hostWith(t, manifest.Spec{ClientTLS: filesWithCA, ListenClientURLs: append(local, "https://127.0.0.3:2379")}), "http", secureVoter),
	} {
		assert.Equal(t, member.DoAddLearner, plan.Do, name)
		assert.NotRegexp(t, "any client|without TLS", plan.Warnings, name)
	}
}

func TestUnadvertisedHTTPListenerIsRefusedIfRunningVoterLacksIt(t *testing.T) {
	running := tlsPortWith(t, tls.RequireAnyClientCert)
	const listener = "http://0.0.0.0:2"
	for name, spec := range map[string]manifest.Spec{
		"second client port": {ListenClientURLs: []string{"https://127.0.0.3:2379", listener}},
		"second peer port":   {ListenPeerURLs: []string{"https://127.0.0.3:2380", listener}},
		"HTTP port":          {Settings: map[string]string{"listen-client-http-urls": listener}},
	} {
		spec.PeerTLS, spec.ClientTLS = filesWithCA, filesWithCA
		refused := planBeside(t, hostWith(t, spec), "https", running).Why
		assert.ErrorIs(t, refused, openport.Err, name)
		assert.ErrorContains(t, refused, listener+" without TLS. Next: remove that listener", name)

		unknown := planBeside(t, hostWith(t, spec), "https", secureVoter)
		assert.Equal(t, member.DoAddLearner, unknown.Do, name)
		assert.Regexp(t, "cannot check whether the voters do that too", unknown.Warnings, name)
	}
}

// joinOpenMember joins a member that advertises http beside three voters with https, and returns the number of its starts.
func joinOpenMember(t *testing.T, change func(*clustertest.Cluster, *member.Config), voting bool) (_ *clustertest.Cluster, starts int, err error) {
	c := clustertest.New("https://127.0.0.2:1", "https://127.0.0.4:1", "https://127.0.0.5:1")
	spec := manifest.Spec{Version: version.MustParse("3.7.5"), DataDir: t.TempDir(), PeerTLS: filesWithCA}
	config := spec.ConfigFile(filepath.Join(t.TempDir(), "etcd.yaml"), func(context.Context, bool) error { starts++; return nil }, nil)
	change(c, &config)
	var joiner member.Joiner
	if voting {
		joiner, err = member.NewVotingJoiner(wrap.Networked{Cluster: c}, "b", config)
	} else {
		joiner, err = learner.NewJoiner(wrap.Networked{Cluster: c}, "b", config)
	}
	require.NoError(t, err)
	_, err = joiner.Join(t.Context(), "https://127.0.0.3:2380")
	return c, starts, err
}

func TestOpenMemberIsRefusedBeforeAddWithAnyMayAddHook(t *testing.T) {
	for name, change := range map[string]func(*clustertest.Cluster, *member.Config){
		"ready-made": func(*clustertest.Cluster, *member.Config) {},
		"none":       func(_ *clustertest.Cluster, c *member.Config) { c.MayAdd = nil },
		"own": func(_ *clustertest.Cluster, c *member.Config) {
			c.MayAdd = func(context.Context, cluster.Member) error { return nil }
		},
	} {
		for _, voting := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				_, _, err := joinOpenMember(t, change, voting)
				assert.ErrorIs(t, err, openport.Err, name)
				assert.ErrorContains(t, err, "Cluster not changed", name)
			})
		}
	}
}

func TestStartHookRefusesOpenLearnerThatWasNotCheckedBeforeAdd(t *testing.T) {
	for name, tc := range map[string]struct {
		change  func(*clustertest.Cluster, *member.Config)
		members int
	}{
		"only the Start hook": {func(_ *clustertest.Cluster, c *member.Config) { *c = member.Config{Start: c.Start} }, 3},
		"added by another program": {func(c *clustertest.Cluster, _ *member.Config) {
			c.AddRaw(cluster.Member{PeerURLs: []string{"https://127.0.0.3:2380"}, Learner: true})
		}, 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, starts, err := joinOpenMember(t, tc.change, false)
			assert.ErrorIs(t, err, openport.Err, name)
			assert.Zero(t, starts, name)
			assert.Len(t, c.Members(), tc.members, name)
		})
	}
}

// The quorum may need that voter.
func TestStartHookStartsOpenVoterThatIsAlreadyListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, starts, err := joinOpenMember(t, func(c *clustertest.Cluster, _ *member.Config) {
			c.AddRaw(cluster.Member{PeerURLs: []string{"https://127.0.0.3:2380"}})
		}, true)
		assert.ErrorIs(t, err, member.ErrStalled, "the test starts no server")
		assert.Positive(t, starts)
	})
}

// After the removal, all remaining voters use https. A refusal of the add would leave a voter missing.
func TestOnlyMemberWithDefaultHTTPPortRejoinsAfterWipe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const peerURL = "https://127.0.0.4:2380"
		c := clustertest.New("https://127.0.0.2:2380", "https://127.0.0.3:2380", peerURL)
		old := c.Members()[2]
		c.SetClientURLs(old.ID, "http://127.0.0.4:2379")
		host := c.HostOf(old.ID)
		c.Kill(old.ID)
		host.Wipe()
		check := hostWith(t, manifest.Spec{PeerTLS: filesWithCA}).MayAdd
		start := func(ctx context.Context, s member.StartSpec) error {
			c.SetClientURLs(s.MemberID, "http://127.0.0.4:2379")
			return host.Start(ctx, s)
		}
		joiner, err := learner.NewJoiner(wrap.Networked{Cluster: c}, old.Name, member.Config{Start: start, Stop: host.Stop, DataDir: host, Rejoin: true, MayAdd: check})
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		_, err = joiner.Join(ctx, peerURL)
		assert.NoError(t, err)
		assert.Len(t, c.Members(), 3)
	})
}

// The edit moves the client port of a file that was written for localhost to the member's address.
func TestEditedPodWithoutTLSBesideHTTPSVotersIsRefused(t *testing.T) {
	spec := manifest.Spec{Version: version.MustParse("3.7.5"), DataDir: t.TempDir(), Pod: manifest.Pod{Image: "registry.example/etcd:3.7.5-0"}}
	spec, err := spec.For(member.StartSpec{Name: "b", PeerURLs: []string{"http://127.0.0.1:2380"}, InitialCluster: "b=http://127.0.0.1:2380"})
	require.NoError(t, err)
	pod, err := spec.Render(manifest.StaticPod)
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "etcd.yaml")
	require.NoError(t, os.WriteFile(path, pod, 0o600))
	config, err := manifest.ExistingPod(path)
	require.NoError(t, err)
	assert.ErrorIs(t, planBeside(t, config, "http", secureVoter).Why, openport.Err)
}

// tlsPortWith returns the URL of a server with that policy for client certificates.
func tlsPortWith(t *testing.T, policy tls.ClientAuthType) string {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"etcdserver":"3.7.5"}`)
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.TLS = &tls.Config{ClientAuth: policy}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.URL
}

func TestPortWithoutCAIsRefusedOnlyIfVotersRequireCertificate(t *testing.T) {
	open, closed := tlsPortWith(t, tls.NoClientCert), tlsPortWith(t, tls.RequireAnyClientCert)
	_, hung := frozenPort(t)
	for name, tc := range map[string]struct {
		voterURLs       []string
		refused, warned bool
	}{
		"closed":          {[]string{closed}, true, false},
		"closed and down": {[]string{secureVoter, closed}, true, false},
		"down":            {[]string{secureVoter}, false, true},
		"open and closed": {[]string{closed, open}, false, false},
		"open and hung":   {[]string{hung, open}, false, false},
	} {
		plan := planBeside(t, hostWith(t, clientAutoTLS), "http", tc.voterURLs...)
		assert.Equal(t, tc.refused, errors.Is(plan.Why, openport.Err), "%s: %v", name, plan.Why)
		assert.Equal(t, tc.refused, strings.Contains(plan.Text, "the voters require a certificate"), name)
		assert.Equal(t, tc.warned, strings.Contains(strings.Join(plan.Warnings, "\n"), "cannot check whether the voters require one"), name)
	}
}

func TestErrorForMissingPeerTLSNamesClientTLSOnlyIfUnset(t *testing.T) {
	m := cluster.Member{Name: "b", PeerURLs: []string{"https://127.0.0.3:2380"}}
	assert.Regexp(t, "set PeerTLS.*set ClientTLS", hostWith(t, manifest.Spec{}).MayAdd(t.Context(), m))
	err := hostWith(t, manifest.Spec{ClientTLS: filesWithCA}).MayAdd(t.Context(), m)
	require.ErrorContains(t, err, "set PeerTLS")
	assert.NotContains(t, err.Error(), "ClientTLS")
}

const comparedPeerURL = "http://127.0.0.3:2380"

// The library also tries the member's port on the voters' hosts, so this is a port that no other program uses.
var clientAutoTLS = manifest.Spec{ClientTLS: manifest.TLS{Auto: true}, AdvertiseClientURLs: []string{"https://127.0.0.3:2"}}

// frozenPort returns a port whose kernel accepts connections, and its URL.
func frozenPort(t *testing.T) (*net.TCPListener, string) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	return listener, "https://" + listener.Addr().String()
}

// warningsOfHookedJoin joins with ready-made hooks, or with only their Start hook, and starts an in-memory server.
func warningsOfHookedJoin(t *testing.T, fake *clustertest.Cluster, client cluster.Client, spec manifest.Spec, onlyStart bool) (warnings string) {
	config := hostWith(t, spec)
	render := config.Start
	if onlyStart {
		config = member.Config{}
	}
	config.DataDir = fake.Host(comparedPeerURL)
	config.Start = func(ctx context.Context, s member.StartSpec) error {
		if err := render(ctx, s); err != nil {
			return err
		}
		return fake.Start(ctx, s)
	}
	config.Observe = func(e member.Event) {
		if e.Kind == member.Warned {
			warnings += e.Text + "\n"
		}
	}
	joiner, err := learner.NewJoiner(client, "new", config)
	require.NoError(t, err)
	_, err = joiner.Join(t.Context(), comparedPeerURL)
	require.NoError(t, err)
	return warnings
}

// Under synctest, a real connection can block a user's test, and a lookup can end its process.
func TestComparisonOfPortsDialsNoVoterOfClustertest(t *testing.T) {
	listener, url := frozenPort(t)
	for _, onlyStart := range []bool{false, true} {
		fake := clustertest.NewInstant("http://127.0.0.2:2380")
		fake.SetClientURLs(fake.Leader(), url)
		joiner, err := learner.NewJoiner(fake, "new", hostWith(t, clientAutoTLS))
		require.NoError(t, err)
		plan, err := joiner.Plan(t.Context(), comparedPeerURL)
		require.NoError(t, err)
		require.NotContains(t, strings.Join(plan.Warnings, "\n"), "certificate")
		assert.NotContains(t, warningsOfHookedJoin(t, fake, fake, clientAutoTLS, onlyStart), "certificate")
	}
	require.NoError(t, listener.SetDeadline(time.Now().Add(20*time.Millisecond)))
	_, err := listener.Accept()
	assert.Error(t, err, "the voter was dialled")
}

func TestComparisonOfPortsLeavesNoConnectionToFrozenVoter(t *testing.T) {
	t.Parallel()
	listener, url := frozenPort(t)
	fake := clustertest.NewInstant("http://127.0.0.2:2380")
	fake.SetClientURLs(fake.Leader(), url)
	joiner, err := learner.NewJoiner(wrap.Networked{Cluster: fake}, "new", hostWith(t, clientAutoTLS))
	require.NoError(t, err)
	_, err = joiner.Plan(t.Context(), comparedPeerURL)
	require.NoError(t, err)

	require.NoError(t, listener.SetDeadline(time.Now().Add(time.Minute)))
	conn, err := listener.Accept()
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = io.Copy(io.Discard, conn)
	assert.NoError(t, err, "the connection is still open")
}

// The client URLs of simulated voters are invented. The hooks compare them before the add and before the start.
func TestPlainPortBesideSimulatedVotersCausesOnlyOneWarning(t *testing.T) {
	for _, onlyStart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New("http://127.0.0.2:2380")
			fake.SetClientURLs(fake.Leader(), "https://127.0.0.2:2379")
			warnings := warningsOfHookedJoin(t, fake, fake, manifest.Spec{}, onlyStart)
			assert.Equal(t, 1, strings.Count(warnings, "any client"), "only Start: %t\n%s", onlyStart, warnings)
		})
	}
}

const openVoterURL = "http://127.0.0.3:2380"

// An openVoter runs from a sealed pod with an http client port, although all members advertise https.
type openVoter struct {
	cluster  *clustertest.Cluster
	client   cluster.Client
	id       cluster.ID
	config   member.Config // of the existing pod
	spec     manifest.Spec // renders that pod
	path     string
	warnings []string
}

func newOpenVoter(t *testing.T, otherVoters ...string) *openVoter {
	c := clustertest.New(append([]string{openVoterURL}, otherVoters...)...)
	for _, m := range c.Members() {
		c.SetClientURLs(m.ID, strings.NewReplacer("http:", "https:", "2380", "2379").Replace(m.PeerURLs[0]))
	}
	own := c.Members()[0]
	spec := manifest.Spec{Version: version.MustParse("3.7.5"), DataDir: t.TempDir(), Pod: manifest.Pod{Image: "registry.example/etcd:3.7.5-0"}}
	path := filepath.Join(t.TempDir(), "etcd.yaml")
	v := &openVoter{cluster: c, client: wrap.Networked{Cluster: c}, id: own.ID, spec: spec, path: path}
	spec, err := spec.For(member.StartSpec{Name: own.Name, MemberID: own.ID, PeerURLs: own.PeerURLs, InitialCluster: own.Name + "=" + openVoterURL})
	require.NoError(t, err)
	pod, err := spec.Render(manifest.StaticPod)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, pod, 0o600))
	v.config, err = manifest.ExistingPod(path)
	require.NoError(t, err)
	return v
}

// call returns the error of a Join or a Step with that strategy.
func (v *openVoter) call(t *testing.T, entry string) error {
	own, _ := v.cluster.Member(v.id)
	config := v.config
	config.DataDir = v.cluster.HostOf(v.id)
	config.Stop = func(context.Context) error { t.Error("the voter was stopped"); return nil }
	config.Observe = func(e member.Event) {
		if e.Kind == member.Warned {
			v.warnings = append(v.warnings, e.Text)
		}
	}
	if entry == "voting" {
		joiner, err := member.NewVotingJoiner(v.client, own.Name, config)
		require.NoError(t, err)
		_, err = joiner.Join(t.Context(), openVoterURL)
		return err
	}
	joiner, err := learner.NewJoiner(v.client, own.Name, config)
	require.NoError(t, err)
	if entry == "step" {
		_, err = joiner.Step(t.Context(), openVoterURL, member.Memory{})
	} else {
		_, err = joiner.Join(t.Context(), openVoterURL)
	}
	return err
}

var twoOtherVoters = []string{"http://127.0.0.2:2380", "http://127.0.0.4:2380"}

func TestJoinFailsAndKeepsRunningVoterWhoseExistingPodOpensPort(t *testing.T) {
	for _, entry := range []string{"learner", "voting", "step"} {
		synctest.Test(t, func(t *testing.T) {
			v := newOpenVoter(t, twoOtherVoters...)
			err := v.call(t, entry)
			require.ErrorIs(t, err, openport.Err, entry)
			assert.Equal(t, member.ReasonOf(cluster.ErrTLS), member.ReasonOf(err), entry)
			assert.Regexp(t, `etcd is left running.* at http://127.0.0.3:2379 without TLS\. Cluster not changed\. Next: .*, and call Restart$`, err, entry)
			assert.Len(t, v.cluster.LiveVoters(), 3, entry)
		})
	}
}

func TestJoinFailsIfFileOfRunningVoterOpensPortFurtherThanSpec(t *testing.T) {
	for _, ca := range []string{"/pki/ca.crt", ""} {
		synctest.Test(t, func(t *testing.T) {
			v := newOpenVoter(t, twoOtherVoters...)
			v.spec.ClientTLS = manifest.TLS{CertFile: "/pki/etcd.crt", KeyFile: "/pki/etcd.key", TrustedCAFile: ca}
			v.config = v.spec.StaticPod(v.path)
			err := v.call(t, "learner")
			require.ErrorIs(t, err, openport.Err)
			assert.Regexp(t, "etcd is left running.*Next: call Restart", err)
			assert.Len(t, v.cluster.LiveVoters(), 3)
		})
	}
}

func TestJoinAcceptsRunningVoterWithHTTPWithoutEvidenceOfSlip(t *testing.T) {
	for name, tc := range map[string]struct {
		otherVoters []string
		change      func(*openVoter)
		warns       bool
	}{
		"last host of a move to TLS":  {otherVoters: twoOtherVoters, change: func(v *openVoter) { v.cluster.SetClientURLs(v.id, "http://127.0.0.3:2379") }},
		"only voter":                  {change: func(*openVoter) {}},
		"the Spec requests that port": {otherVoters: twoOtherVoters, change: func(v *openVoter) { v.config = v.spec.StaticPod(v.path) }},
		"invented client URLs":        {otherVoters: twoOtherVoters, change: func(v *openVoter) { v.client = v.cluster }},
		"SkipSeal":                    {otherVoters: twoOtherVoters, change: func(v *openVoter) { v.config.SkipSeal = true }, warns: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			v := newOpenVoter(t, tc.otherVoters...)
			tc.change(v)
			assert.NoError(t, v.call(t, "learner"), name)
			assert.Equal(t, tc.warns, strings.Contains(strings.Join(v.warnings, "\n"), "any client can connect"), "%s: %q", name, v.warnings)
		})
	}
}

func TestOpenPortNeverCostsVoterThatHasServedBeforeJoin(t *testing.T) {
	for name, tc := range map[string]struct {
		policy member.OnFailure
		starts bool // otherwise the ready-made hook refuses the start
	}{
		"started":           {starts: true},
		"started, Undo":     {starts: true, policy: member.Undo},
		"not started":       {},
		"not started, Undo": {policy: member.Undo},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := newOpenVoter(t, twoOtherVoters...)
				v.cluster.Kill(v.id)
				v.config.OnFailure = tc.policy
				if tc.starts {
					v.config.Start = v.cluster.HostOf(v.id).Start
				}
				assert.ErrorIs(t, v.call(t, "learner"), openport.Err)
				assert.Zero(t, v.cluster.Count(clustertest.OpRemove))
			})
		})
	}
}

// "Force a change of the ports" in docs/procedures/changes.md relies on this.
func TestRestartOfStoppedVoterSucceedsAlthoughItsExistingPodOpensPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newOpenVoter(t, twoOtherVoters...)
		own, _ := v.cluster.Member(v.id)
		v.cluster.Kill(v.id)
		host := v.cluster.HostOf(v.id)
		host.SetVersion("3.7.5")
		v.config.Start, v.config.Stop, v.config.DataDir = host.Start, host.Stop, host
		joiner, err := learner.NewJoiner(v.client, own.Name, v.config)
		require.NoError(t, err)
		_, err = joiner.Restart(t.Context(), openVoterURL)
		require.NoError(t, err)
		assert.Len(t, v.cluster.LiveVoters(), 3)
	})
}
