package manifest_test

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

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
