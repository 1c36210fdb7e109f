package distance_test

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/pace"
)

const ms = time.Millisecond

// A site is a region. Hosts at one site are 1 ms apart.
type site byte

// A layout has one letter for the site of each host: the caller, the new member, the leader and two more voters.
type layout string

// links is a client that delays each request by the round trips that it takes on a real server.
// Member 1 is the leader, and the new member has the ID after the last voter.
type links struct {
	*clustertest.Cluster
	layout    layout
	roundTrip time.Duration // between two sites
	voters    cluster.ID
	disk      time.Duration // the time in which the new member stores an entry
	writes    bool          // clients write, so every read through the new member waits for its disk

	mu        sync.Mutex
	connected map[connection]bool
	storedAt  time.Time // when the new member has stored the last entry
	warnings  []string
	waits     []string
}

type port int

const (
	clientPort port = iota
	metricsPort
	peerPort
)

type connection struct {
	member cluster.ID
	port   port
}

// The round trips that open a connection.
const (
	handshakeTrips = 2 // TCP and TLS
	grpcTrips      = 2 // the HTTP/2 settings, and the check of the server's IDs
	identityTrips  = 2
)

func (l *links) caller() site { return site(l.layout[0]) }

func (l *links) newMember() cluster.ID { return l.voters + 1 }

func (l *links) site(id cluster.ID) site {
	if id > l.voters {
		return site(l.layout[1])
	}
	return site(l.layout[1+max(id, 1)]) // a request to the caller's endpoints has no ID, and reaches the leader
}

func (l *links) between(a, b site) time.Duration {
	if a == b {
		return ms
	}
	return l.roundTrip
}

// fromCaller returns the round trip from the caller to a member.
func (l *links) fromCaller(id cluster.ID) time.Duration { return l.between(l.caller(), l.site(id)) }

// fromLeader returns the round trip from the leader to a member.
func (l *links) fromLeader(id cluster.ID) time.Duration { return l.between(l.site(1), l.site(id)) }

// readIndex returns the time in which a member gets the leader's confirmed index.
func (l *links) readIndex(id cluster.ID) time.Duration {
	confirmations := []time.Duration{0}
	for v := cluster.ID(2); v <= l.voters; v++ {
		confirmations = append(confirmations, l.fromLeader(v))
	}
	return l.fromLeader(id) + majority(confirmations)
}

// majority returns the time after which more than half of the responses have arrived.
func majority(responses []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(responses))[len(responses)/2]
}

// disconnect closes all connections, as the end of the caller's process does.
func (l *links) disconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.connected)
}

// send makes a request that needs the time onServer. If the connection is new, opening it takes that many round trips.
func send[T any](ctx context.Context, l *links, c connection, opening, onServer time.Duration, request func() (T, error)) (T, error) {
	trip := l.fromCaller(c.member)
	l.mu.Lock()
	if l.connected[c] {
		opening = 0
	}
	l.mu.Unlock()
	var response T
	var err error
	if pace.Sleep(ctx, opening*trip+trip/2+onServer) {
		response, err = request()
	}
	if !pace.Sleep(ctx, trip/2) {
		response, err = *new(T), ctx.Err()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.connected[c] = err == nil || c.port == clientPort // a cancellation closes an HTTP/1 connection, but not one of gRPC
	return response, err
}

func sendGRPC[T any](ctx context.Context, l *links, id cluster.ID, onServer time.Duration, request func() (T, error)) (T, error) {
	return send(ctx, l, connection{max(id, 1), clientPort}, handshakeTrips+grpcTrips, onServer, request)
}

func (l *links) Reach() cluster.Reach {
	reach := l.Cluster.Reach()
	reach.Peer = cluster.PeerOptional
	return reach
}

func (l *links) List(ctx context.Context, from ...cluster.Target) (cluster.List, error) {
	id := cluster.ID(1)
	if len(from) == 1 {
		id = from[0].ID
	}
	return sendGRPC(ctx, l, id, l.readIndex(id), func() (cluster.List, error) { return l.Cluster.List(ctx, from...) })
}

func (l *links) ListAt(ctx context.Context, at cluster.Target) (cluster.List, error) {
	return sendGRPC(ctx, l, at.ID, 0, func() (cluster.List, error) { return l.Cluster.ListAt(ctx, at) })
}

func (l *links) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	return sendGRPC(ctx, l, at.ID, 0, func() (cluster.Status, error) { return l.Cluster.Status(ctx, at) })
}

func (l *links) MayChange(ctx context.Context, via cluster.Target) error {
	_, err := sendGRPC(ctx, l, 1, l.readIndex(1), func() (any, error) { return nil, l.Cluster.MayChange(ctx, via) })
	l.mu.Lock()
	defer l.mu.Unlock()
	receivedAt := time.Now().Add((l.fromLeader(l.newMember()) - l.fromCaller(1)) / 2)
	l.storedAt = receivedAt.Add(l.disk)
	return err
}

func (l *links) Metrics(ctx context.Context, at cluster.Target) (cluster.Metrics, error) {
	return send(ctx, l, connection{at.ID, metricsPort}, handshakeTrips, 0, func() (cluster.Metrics, error) {
		return l.Cluster.Metrics(ctx, at)
	})
}

func (l *links) PeerMembers(ctx context.Context, at cluster.Target) (cluster.List, error) {
	return send(ctx, l, connection{at.ID, peerPort}, handshakeTrips+identityTrips, 0, func() (cluster.List, error) {
		return l.Cluster.PeerMembers(ctx, at)
	})
}

func (l *links) Who(ctx context.Context, url string, clusterID, m cluster.ID) (answer cluster.Answer, err error) {
	for i := 0; i < identityTrips && err == nil; i++ {
		answer, err = send(ctx, l, connection{m, peerPort}, handshakeTrips, 0, func() (cluster.Answer, error) {
			return l.Cluster.Who(ctx, url, clusterID, m)
		})
	}
	return answer, err
}

func (l *links) Read(ctx context.Context, at cluster.Target) (cluster.ReadAnswer, error) {
	onServer := l.readIndex(at.ID) + l.waitForDisk(at.ID)
	return send(ctx, l, connection{at.ID, peerPort}, handshakeTrips+identityTrips, 0, func() (cluster.ReadAnswer, error) {
		_, _ = l.Cluster.Who(ctx, at.PeerURLs[0], at.ClusterID, at.ID) // a frozen server requests the index only after it resumes
		if !pace.Sleep(ctx, onServer) {
			return cluster.ReadAnswer{}, ctx.Err()
		}
		return l.Cluster.Read(ctx, at)
	})
}

// waitForDisk returns how long a read that is sent now waits until the member has stored its entries.
func (l *links) waitForDisk(id cluster.ID) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case id != l.newMember():
		return 0
	case l.writes:
		return l.disk
	}
	return max(0, l.storedAt.Sub(time.Now().Add(l.fromCaller(id)/2)))
}
