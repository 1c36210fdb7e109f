package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// The member may have recovered since the leader's metrics were last read, and a firewall closes a port too.
func TestUnresponsiveVoterIsRemovedOnlyIfLastObservationSucceeded(t *testing.T) {
	for name, tc := range map[string]struct{ metricsErr, peerPort string }{
		"metrics were read":   {},
		"metrics have failed": {metricsErr: "timeout"},
		"peer port is closed": {"only gRPC", "closed"},
		"peer port hangs":     {"only gRPC", "unclear"},
	} {
		old := seen(3, named(joinerName), provenDead)
		old.Silence.Deaf, old.Silence.PeerPort = tc.metricsErr, tc.peerPort
		c := decide.Case{Snapshot: snapshot(append(voters(2), old)...),
			Goal: decide.Goal{Name: joinerName, PeerURLs: []string{joinerURL}, Policy: withDefaults(decide.Policy{SameName: decide.ReplaceIfDead})}}
		assert.Equal(t, tc.metricsErr == "", joining(c, decide.Learning{}).Do == decide.DoRemove, name)
	}
}
