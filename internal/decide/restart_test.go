package decide_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// A client with TLS and a password, for example, avoids a client URL that the new settings have changed to http.
func TestRestartAcceptsPeerPortOnlyIfClientURLsCannotLeadToVoter(t *testing.T) {
	onPeerPort := func(m *cluster.Seen) { m.Way, m.Err = cluster.PeerPort, errors.New("unusable") }
	for name, c := range map[string]struct {
		change change
		want   want
	}{
		"unusable client URL": {onPeerPort, waitsFor(reason.ErrNotLive)},
		"load balancer":       {fails(&cluster.WrongServerError{Got: 1}), does(decide.DoDone)},
		"only localhost":      {func(m *cluster.Seen) { m.ClientURLs = []string{"http://127.0.0.1:2379"} }, does(decide.DoDone)},
	} {
		facts := joinCaseWith(*joiner(onPeerPort, c.change))
		facts.Data, facts.Entry, facts.Served = dataOf(joinerID), launched(joinerID), true
		assert.NoError(t, c.want.differs(decide.Restarting(facts)), name)
	}
}
