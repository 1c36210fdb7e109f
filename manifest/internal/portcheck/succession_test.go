package portcheck

import (
	"net"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

func TestSuccessionRefusesOnlyNewNameThatDoesNotResolve(t *testing.T) {
	// The empty labels make each lookup fail without a DNS query.
	old := cluster.Member{ID: 1, PeerURLs: []string{"http://old..name:2380"}}
	ownHooks := hostfile.With(t.Context(), func(c *hostfile.Call) { c.RunningVoter.Member = old })
	command := hostfile.With(ownHooks, func(c *hostfile.Call) { c.Unwrapped = true })
	next := Succession{Old: old}
	assert.ErrorContains(t, next.tryName(command, "new..name"), "/etc/hosts")
	assert.NoError(t, next.tryName(ownHooks, "new..name"))
	for _, host := range []string{"old..name", "localhost", "192.0.2.1", "::1", ""} {
		assert.NoError(t, next.tryName(command, host), host)
	}
}

func TestTimeoutOfDNSIsReportedAsFailedCheck(t *testing.T) {
	timeout := &net.DNSError{Name: "node-4", Err: "i/o timeout", IsTimeout: true}
	assert.ErrorContains(t, explainLookup(timeout), "cannot check")
	assert.ErrorIs(t, explainLookup(timeout), timeout)
}
