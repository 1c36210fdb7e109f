package member_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// recordedData is a data directory with a history, like manifest.DataDir.
type recordedData struct {
	member.DataDir
	locked bool
}

func (d recordedData) History(ctx context.Context) (cluster.DataHistory, error) {
	data, err := d.Inspect(ctx)
	return cluster.DataHistory{Members: data.Members, Locked: d.locked}, err
}

// movedHost is a host at newPeerURL with the data of voter 1. Its only endpoint is down.
type movedHost struct {
	fake     *clustertest.Cluster
	client   cluster.Client
	data     member.DataDir
	started  bool
	warnings []string
}

func newMovedHost(fake *clustertest.Cluster) *movedHost {
	host := fake.Host(newPeerURL)
	host.SetData(clustertest.ClusterID, 1)
	fake.OwnEndpoints("http://10.0.0.8:2379")
	return &movedHost{fake: fake, client: fake, data: recordedData{DataDir: host}}
}

// joiner returns a joiner whose Start hook needs 2.5 s, and starts nothing.
func (h *movedHost) joiner(t *testing.T) *learner.LearnerJoiner {
	config := member.Config{DataDir: h.data, UpdateAddress: true, Start: func(ctx context.Context, _ member.StartSpec) error {
		h.started = pace.Sleep(ctx, 2500*time.Millisecond)
		return ctx.Err()
	}}
	collectWarnings(&h.warnings)(&config)
	joiner, err := learner.NewJoiner(h.client, "m1", config)
	require.NoError(t, err)
	return joiner
}

func (h *movedHost) kill(ids ...cluster.ID) {
	for _, id := range ids {
		h.fake.Kill(id)
	}
}

func TestUpdateAddressWithoutEndpointRefusesCopyIfOriginalRunsWithMajority(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		h := newMovedHost(fake)
		h.kill(3)
		plan, err := h.joiner(t).Plan(ctx, newPeerURL)
		require.NoError(t, err)
		assert.ErrorIs(t, plan.Why, member.ErrAddress)
		_, err = h.joiner(t).Join(ctx, newPeerURL)
		require.ErrorIs(t, err, member.ErrAddress)
		assert.Contains(t, hintOf(t, err), "do not start this copy")
		assert.False(t, h.started)
	})
}

// oldCopy is a copy of a disk from before the third member was added.
type oldCopy struct{ recordedData }

func (d oldCopy) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	data, err := d.recordedData.Inspect(ctx)
	data.Members = data.Members[:2]
	return data, err
}

func TestUpdateAddressWithoutEndpointRefusesOldCopyIfOriginalHasMajorityWithNewerMember(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		h := newMovedHost(fake)
		h.data = oldCopy{recordedData{DataDir: fake.Host(newPeerURL)}}
		h.kill(2)
		_, err := h.joiner(t).Join(ctx, newPeerURL)
		require.ErrorIs(t, err, member.ErrAddress)
		assert.False(t, h.started)
	})
}

// acceptingPort accepts each connection to a peer port, and never responds.
type acceptingPort struct{ cluster.Client }

func (acceptingPort) PeerMembers(ctx context.Context, at cluster.Target) (cluster.List, error) {
	if trace := httptrace.ContextClientTrace(ctx); trace != nil {
		trace.GotConn(httptrace.GotConnInfo{})
		<-ctx.Done()
	}
	return cluster.List{}, cmp.Or(ctx.Err(), error(syscall.ECONNREFUSED))
}

func TestUpdateAddressWithoutEndpointStartsMemberUnlessOriginalIsProven(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*movedHost)
		warns   bool
	}{
		"all voters are down":       {func(h *movedHost) { h.kill(1, 2, 3) }, false},
		"only the other voters run": {func(h *movedHost) { h.kill(1) }, false},
		"the former address drops all packets": {func(h *movedHost) {
			h.client = cutOffHost{h.fake}
		}, false},
		"another cluster has the former address": {func(h *movedHost) { h.fake.Stranger(peerURL(1)) }, false},
		"this host's server runs with its former settings": {func(h *movedHost) {
			h.data = recordedData{h.fake.Host(newPeerURL), true}
		}, false},
		"the former port only accepts connections": {func(h *movedHost) { h.client = acceptingPort{h.fake} }, true},
		"the original runs without a majority":     {func(h *movedHost) { h.kill(2, 3) }, true},
		"a twin has the former address": {func(h *movedHost) {
			h.fake.Reset(1)
			h.kill(3)
		}, true},
		"the data directory cannot report its lock":   {func(h *movedHost) { h.data = h.fake.Host(newPeerURL) }, true},
		"this host's server stops after its response": {func(h *movedHost) { h.client = stoppingServer{h.fake} }, true},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				h := newMovedHost(fake)
				tc.prepare(h)
				ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
				defer cancel()
				_, err := h.joiner(t).Step(ctx, newPeerURL, member.Memory{})
				require.NoError(t, err)
				assert.True(t, h.started)
				assert.Equal(t, tc.warns, strings.Contains(fmt.Sprint(h.warnings), "make sure that the original is stopped"), h.warnings)
			})
		})
	}
}

// cutOffHost drops all packets to the peer port of voter 1.
type cutOffHost struct{ cluster.Client }

func (c cutOffHost) PeerMembers(ctx context.Context, at cluster.Target) (cluster.List, error) {
	if slices.Contains(at.PeerURLs, peerURL(1)) {
		<-ctx.Done()
	}
	return c.Client.PeerMembers(ctx, at)
}

// stoppingServer stops voter 1 after its first response on the peer port.
type stoppingServer struct{ *clustertest.Cluster }

func (c stoppingServer) PeerMembers(ctx context.Context, at cluster.Target) (cluster.List, error) {
	list, err := c.Cluster.PeerMembers(ctx, at)
	if err == nil {
		c.Kill(1)
	}
	return list, err
}

// A package on the new host runs a cluster with the same default peer URL and token.
func TestUpdateAddressStartsOnlyVoterBesideItsTwin(t *testing.T) {
	withVoters(t, 1, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		h := newMovedHost(fake)
		_, err := h.joiner(t).Step(ctx, newPeerURL, member.Memory{})
		require.NoError(t, err)
		assert.True(t, h.started)
	})
}

// A web server has the address of an endpoint, and shares no cipher suite with this host.
func TestUpdateAddressAfterFailedHandshakeAlsoNamesOutdatedEndpoint(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		h := newMovedHost(fake)
		failEndpoints(fake, classify.Each(errors.New("remote error: tls: handshake failure"), syscall.ECONNREFUSED))
		_, err := h.joiner(t).Join(ctx, newPeerURL)
		assert.Regexp(t, ".+; if that endpoint is out of date", hintOf(t, err))
	})
}
