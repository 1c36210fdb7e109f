package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/lifesign"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// peerPort makes a member unresponsive for 30 seconds, with only its peer port as evidence.
func peerPort(port lifesign.Port) change {
	return func(m *cluster.Seen) {
		provenDead(m)
		m.Silence.MetricsError, m.Silence.PeerPort = "the leader serves only gRPC", string(port)
	}
}

// A firewall can close the peer port of a running voter for this host alone.
func TestPeerPortProvesVoterDeadOnlyIfClosedAndDataIsLostOnThisHost(t *testing.T) {
	for name, tc := range map[string]struct {
		voter *cluster.Seen
		want  want
	}{
		"closed port of this host":    {joiner(peerPort(lifesign.Closed)), remove},
		"unclear port of this host":   {joiner(peerPort(lifesign.Unclear)), waitsFor(reason.ErrDataLost)},
		"closed port of another host": {joiner(peerPort(lifesign.Closed), at("http://10.0.0.4:2380")), refuses(reason.ErrNameTaken)},
	} {
		c := joinCaseWith(*tc.voter)
		c.Data, c.OwnsAddress = dataDirs["empty"], true
		c.Policy.Rejoin, c.Policy.SameName = true, decide.ReplaceIfDead
		assert.NoError(t, tc.want.differs(decide.Joining(c)), name)
	}
}
