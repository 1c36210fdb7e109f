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
