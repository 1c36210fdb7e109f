//go:build unix

package main

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/examples/etcdjoin/internal/exitcode"
)

// tunnelTo makes all advertised URLs unreachable, and gives the command one endpoint for each of the voters.
func (f *fixture) tunnelTo(voters ...cluster.ID) {
	const noServer = 99
	for _, m := range f.Members() {
		f.Route(m.ClientURLs[0], noServer)
	}
	f.Deny(clustertest.OpRead, errors.New("connection refused"))
	var endpoints []string
	for i, id := range voters {
		endpoints = append(endpoints, "http://127.0.0.1:"+id.String()+"2379")
		f.Route(endpoints[i], id)
	}
	f.OwnEndpoints(endpoints...)
}

func TestStatusThroughTunnelsReportsHealthyVoters(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		direct := f.expect(0, "status")
		assert.NotContains(t, direct, "warning")
		f.tunnelTo(1, 2, 3)
		assert.Contains(t, f.expect(0, "status"), direct+"warning: no voter responds to this host at its advertised URLs")
		assert.True(t, json.Valid([]byte(f.expect(0, "status -o json"))), "one object")
	})
}

func TestRemoveThroughTunnelsRemovesDeadVoterAndKeepsQuorum(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.tunnelTo(1, 2, 3)
		f.expect(exitcode.Usage, "remove m3") // a running voter needs a confirmation
		f.Kill(3)
		time.Sleep(time.Minute)
		f.expect(exitcode.Retry, "remove --yes --timeout 1m m2")
		f.expect(0, "remove m3")
		assert.Len(t, f.Members(), 2)
		assert.Len(t, f.LiveVoters(), 2)
	})
}

func TestRemoveThroughOneTunnelKeepsVotersAndNamesEndpointsFlag(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.tunnelTo(1)
		f.expect(exitcode.Retry, "remove --yes --timeout 1m m3")
		assert.Contains(t, f.stderr.String(), "--endpoints must list each running voter")
		assert.NotContains(t, f.stderr.String(), "ClientConfig")
		assert.Len(t, f.Members(), 3)
	})
}

func TestRemoveOfVoterWithoutTunnelNeedsConfirmationOnlyWhileItRuns(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.tunnelTo(2, 3)
		f.expect(exitcode.Usage, "remove m1") // the leader
		f.tunnelTo(1, 2)
		f.expect(exitcode.Usage, "remove m3")
		assert.Contains(t, f.stderr.String(), "may be running")
		f.Deny(clustertest.OpMetrics, errors.New("connection refused"))
		f.expect(exitcode.Usage, "remove m3")
		f.ClearFaults()
		f.tunnelTo(1, 2)
		assert.Len(t, f.Members(), 3)
		f.Kill(3)
		time.Sleep(time.Minute)
		f.expect(0, "remove m3")
		assert.Len(t, f.Members(), 2)
	})
}

func TestStatusThroughOneTunnelShowsVoterThatResponds(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.tunnelTo(2)
		out := f.expect(exitcode.Operator, "status")
		assert.NotContains(t, out, "problem: voter 2")
		assert.Contains(t, out, "problem: voter 3")
	})
}

func TestStatusThroughTunnelsShowsSurvivorAfterQuorumLoss(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.tunnelTo(1, 2, 3)
		f.Kill(1)
		f.Kill(3)
		time.Sleep(time.Minute)
		out := f.expect(exitcode.Operator, "status")
		assert.Contains(t, out, "the cluster has no quorum")
		assert.NotRegexp(t, `voter 2 \S+ \S+ does not respond`, out)
	})
}

// The only endpoint is a load balancer, which sends the next connection to member 3.
func TestStatusThroughLoadBalancerPrintsTableAndNoWrongServer(t *testing.T) {
	for _, isDown := range []bool{false, true} {
		withCluster(t, func(t *testing.T, f *fixture) {
			f.tunnelTo(1)
			if isDown {
				f.Kill(3)
			}
			f.Fault(clustertest.OpEndpoints, 2, clustertest.Fault{OnDone: func() { f.Route("http://127.0.0.1:12379", 3) }})
			out := f.expect(exitcode.Operator, "status")
			assert.Contains(t, out, "PEER URLS")
			assert.NotContains(t, out, "instead of")
		})
	}
}

// Member 3 runs, so the quorum would survive the removal.
func TestRemovalThatIsRefusedForMissingTunnelPredictsNoLostQuorum(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.tunnelTo(1, 2)
		f.expect(exitcode.Retry, "remove --yes m2")
		assert.Contains(t, f.stderr.String(), "this host finds too few remaining voters")
		assert.Empty(t, f.Writes())
	})
}

func TestRemovalOfAnyVoterThroughOneTunnelIsRefused(t *testing.T) {
	for _, args := range []string{"m1", "m2", "m3", "--yes m1", "--yes m2", "--yes m3"} {
		for _, tunnel := range []cluster.ID{1, 2} {
			withCluster(t, func(t *testing.T, f *fixture) {
				f.tunnelTo(tunnel)
				f.expect(exitcode.Retry, "remove --timeout 1m "+args)
				assert.Empty(t, f.Writes())
			})
		}
	}
}
