package cluster_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
)

func withStreams(streams carry.Streams, m cluster.Metrics) cluster.Metrics {
	carry.Set(&m, streams)
	return m
}

func TestMetricsParsesKnownSamplesAndSkipsOthers(t *testing.T) {
	const one, two = cluster.ID(0x8e9e05c52164694d), cluster.ID(2)
	for name, tc := range map[string]struct {
		body string
		want cluster.Metrics
	}{
		"voter with two peers": {`# HELP etcd_server_id Server or member ID in hexadecimal format. 1 for the ID.
# TYPE etcd_server_id gauge
etcd_server_id{server_id="9"} 1
etcd_server_is_learner 0
etcd_server_proposals_applied_total 1.234567e+06
etcd_server_proposals_applied_total_of_others 1
etcd_network_peer_received_bytes_total{From="0"} 50
etcd_network_peer_received_bytes_total{From="8e9e05c52164694d"} 100
etcd_network_peer_received_bytes_total{From="2"} 2.5e+01
etcd_network_peer_sent_bytes_total{To="2"} 7
etcd_network_active_peers{Local="9",Remote="8e9e05c52164694d"} 2
etcd_network_active_peers{Local="9",Remote="2"} 0
etcd_network_active_peers{Local="9",Remote="what"} 1
etcd_network_disconnected_peers_total{Local="9",Remote="2"} 3
etcd_network_peer_round_trip_time_seconds_bucket{To="8e9e05c52164694d",le="0.0001"} 4
etcd_network_peer_round_trip_time_seconds_sum{To="8e9e05c52164694d"} 0.00288709
etcd_network_peer_round_trip_time_seconds_sum{To="2"} 0
`, withStreams(carry.Streams{Heartbeats: 50, Sent: map[uint64]uint64{2: 7}}, cluster.Metrics{ServerID: 9, Applied: 1234567, Received: 175, Peers: map[cluster.ID]cluster.Peer{
			one: {EverActive: true, Active: true, Received: 100, RoundTrips: 0.00288709},
			two: {EverActive: true, Received: 25, Disconnected: 3},
		}})},
		"connections that a received snapshot may have left": {`etcd_network_snapshot_receive_success{From="2"} 1
etcd_network_active_peers{Local="9",Remote="8e9e05c52164694d"} 3
etcd_network_active_peers{Local="9",Remote="2"} 1
etcd_network_active_peers{Local="9",Remote="3"} 0
etcd_network_active_peers{Local="9",Remote="4"} 2
`, cluster.Metrics{Peers: map[cluster.ID]cluster.Peer{
			one: {EverActive: true, Active: true},
			two: {EverActive: true, Active: true, Doubtful: true},
			3:   {EverActive: true},
			4:   {EverActive: true, Active: true, Doubtful: true},
		}}},
		"a learner":            {"etcd_server_id{server_id=\"8e9e05c52164694d\"} 1\netcd_server_is_learner 1\n", cluster.Metrics{ServerID: one, Learner: true}},
		"receiving a snapshot": {"etcd_network_snapshot_receive_inflights_total{From=\"2\"} 1\n", cluster.Metrics{Receiving: true}},
		"applying a snapshot":  {"etcd_server_snapshot_apply_in_progress_total 1\n", cluster.Metrics{Receiving: true}},
		"failed snapshots":     {"etcd_network_snapshot_receive_failures{From=\"1\"} 2\netcd_network_snapshot_receive_failures{From=\"2\"} 1\n", cluster.Metrics{Failed: 3}},
		"process start time":   {"process_start_time_seconds 1.76434567812e+09\n", cluster.Metrics{Began: time.UnixMilli(1764345678120)}},
		"peer with bytes only": {"etcd_network_peer_received_bytes_total{From=\"2\"} 7\n", cluster.Metrics{Received: 7, Peers: map[cluster.ID]cluster.Peer{two: {Received: 7}}}},
		"stale sample of an earlier member ID": {"etcd_network_active_peers{Local=\"9\",Remote=\"2\"} 1\netcd_network_active_peers{Local=\"8\",Remote=\"2\"} 0\n",
			cluster.Metrics{Peers: map[cluster.ID]cluster.Peer{two: {EverActive: true, Active: true}}}},
		"labels with spaces": {"etcd_network_peer_received_bytes_total{From=\"a b\"} 7\n", cluster.Metrics{Received: 7}},
		"unparsable samples": {"etcd_server_proposals_applied_total x\netcd_server_proposals_applied_total\n\n{} 1\n", cluster.Metrics{}},
		"no etcd metrics":    {"go_goroutines 7\n", cluster.Metrics{}},
		"HTML page":          {"<html><body>etcd_server_id</body></html>", cluster.Metrics{}},
		"empty body":         {"", cluster.Metrics{}},
	} {
		t.Run(name, func(t *testing.T) {
			_, url := listen(t, map[string]http.HandlerFunc{"/metrics": respond(200, "", tc.body)})
			e := clientOf(t, cluster.ClientConfig{}, deadURL(t))
			for way, at := range map[string]cluster.Target{
				"metrics URL":  {Member: cluster.Member{ID: 9, ClientURLs: []string{deadURL(t)}}, MetricsURL: url},
				"with a slash": {Member: cluster.Member{ID: 9}, MetricsURL: url + "/"},
				"client URL":   {Member: cluster.Member{ID: 9, ClientURLs: []string{url}}},
			} {
				m, err := e.Metrics(within(t, 10*time.Second), at)
				require.NoError(t, err, way)
				assert.Equal(t, tc.want, m, way)
			}
		})
	}
	t.Run("member has no URL", func(t *testing.T) {
		_, err := clientOf(t, cluster.ClientConfig{}, deadURL(t)).Metrics(within(t, 10*time.Second), cluster.Target{ID: 9})
		require.ErrorIs(t, err, cluster.ErrUnreachable)
	})
}

// metricsOf requests the metrics of a member from a server that responds with body.
func metricsOf(t *testing.T, id cluster.ID, body string) cluster.Metrics {
	_, url := listen(t, map[string]http.HandlerFunc{"/metrics": respond(200, "", body)})
	at := cluster.Target{ID: id, MetricsURL: url}
	m, err := clientOf(t, cluster.ClientConfig{}, deadURL(t)).Metrics(within(t, 10*time.Second), at)
	require.NoError(t, err)
	return m
}

// A process has embedded the servers 1, 2 and 3. Only server 3 is connected to server 2.
const sharedMetrics = `etcd_network_active_peers{Local="1",Remote="2"} 0
etcd_network_active_peers{Local="3",Remote="2"} 1
etcd_network_disconnected_peers_total{Local="1",Remote="2"} 4
etcd_network_peer_received_bytes_total{From="2"} 70
etcd_network_peer_sent_bytes_total{To="2"} 80
etcd_server_id{server_id="1"} 1
etcd_server_id{server_id="2"} 1
etcd_server_id{server_id="3"} 1
etcd_server_is_learner 1
etcd_server_proposals_applied_total 9
etcd_server_quota_backend_bytes 1000
process_start_time_seconds 100
`

// Began is kept, because a voter without it counts as the oldest, and is preferred as the next leader.
func TestSharedMetricsOmitSamplesOfOtherServers(t *testing.T) {
	for id, peer := range map[cluster.ID]cluster.Peer{
		1: {EverActive: true, Disconnected: 4, Received: 70},
		3: {EverActive: true, Active: true, Received: 70},
	} {
		want := cluster.Metrics{ServerID: id, Peers: map[cluster.ID]cluster.Peer{2: peer}, Began: time.Unix(100, 0)}
		assert.Equal(t, want, metricsOf(t, id, sharedMetrics))
	}
}

func TestSharedMetricsWithoutRequestedServerNameAnotherServer(t *testing.T) {
	assert.Contains(t, []cluster.ID{1, 2, 3}, metricsOf(t, 7, sharedMetrics).ServerID)
}

// The only server of a program has had the IDs 1 and 2, in either order. The leader 9 runs on another host.
func TestMetricsOfSingleEmbeddedServerAreCompleteAfterRejoin(t *testing.T) {
	const rejoined = `etcd_network_peer_received_bytes_total{From="9"} 70
etcd_network_snapshot_receive_inflights_total{From="9"} 1
etcd_server_id{server_id="1"} 1
etcd_server_id{server_id="2"} 1
etcd_server_is_learner 1
etcd_server_proposals_applied_total 5
etcd_server_quota_backend_bytes 1000
process_start_time_seconds 100
`
	for _, id := range []cluster.ID{1, 2} {
		assert.Equal(t, cluster.Metrics{
			ServerID: id, Learner: true, Applied: 5, Received: 70, Receiving: true, Quota: 1000,
			Peers: map[cluster.ID]cluster.Peer{9: {Received: 70}}, Began: time.Unix(100, 0),
		}, metricsOf(t, id, rejoined))
	}
}
