package decide

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestUnreachablePeerPortIsNamedForAnyNumberOfVoters(t *testing.T) {
	voters := []cluster.Seen{
		{ID: 1, Name: "m1", PeerURLs: []string{"http://a:2380"}},
		{ID: 2, Name: "m2", PeerURLs: []string{"http://b:2380"}},
	}
	for _, tc := range []struct {
		voters        int
		err           error
		problem, hint string
	}{
		{1, context.DeadlineExceeded, "a:2380: .*deadline", "a:2380.*etcdctl member update 1"},
		{2, errors.New("dial tcp: no route to host"), "a:2380: .*no route", "firewall.*a:2380, http://b:2380"},
		{2, errors.New("dial tcp: lookup a: server misbehaving"), "a:2380: .*lookup a", "resolve"},
		{2, nil, "^$", "^$"},
	} {
		survey := &Survey{Ports: Ports{LeaderErr: tc.err, LeaderURLs: voters[0].PeerURLs}}
		problem, hint := UnreachablePeerPort(cluster.Snapshot{Members: voters[:tc.voters]}, survey)
		assert.Regexp(t, tc.problem, problem)
		assert.Regexp(t, tc.hint, hint)
	}
}

func TestWaitNamesHostsFileOnlyIfConnectionToLoopbackHasFailed(t *testing.T) {
	const refused = "dial tcp 127.0.1.1:2380: connect: connection refused"
	c := Case{LoopbackName: LoopbackName{Host: "b", Addresses: []string{"127.0.1.1"}}}
	explain := func(p cluster.Progress) error {
		return WithLoopbackName(c, WaitFor(noMember, &cluster.StallError{Progress: p})).Why
	}
	for _, p := range []cluster.Progress{{Phase: cluster.UnreachableFromHere, ReadError: refused}, {Phase: cluster.ClientPortUnreachable, PortError: refused}} {
		assert.Contains(t, explain(p).Error(), "/etc/hosts")
		assert.Contains(t, reason.Hint(explain(p)), "/etc/hosts")
	}
	assert.NotContains(t, explain(cluster.Progress{Phase: cluster.CatchingUp}).Error(), "/etc/hosts")
}

func TestHintWithoutEndpointBeginsWithEndpointsIfDataIsOfDefaultCluster(t *testing.T) {
	for saved, hint := range map[string]string{"http://localhost:2380": "^check the endpoints", "http://a:2380": "if this host has moved"} {
		c := Case{Data: cluster.DataInfo{MemberID: 1, Members: []cluster.Member{{ID: 1, PeerURLs: []string{saved}}}}}
		c.PeerURLs = []string{"http://b:2380"}
		assert.Regexp(t, hint, movedOfflineHint(c))
	}
}
