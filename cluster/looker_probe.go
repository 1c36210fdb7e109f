package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/lifesign"
	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/probe"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// lifeCheck is the result of checking whether a member is alive.
type lifeCheck struct {
	liveness    Liveness
	way         Port      // source of liveness
	status      Status    // only Version if read from the peer port
	respondedAt time.Time // when the client port last responded with the member's ID
	clientErr   error     // error of the client port, if another source succeeded
}

// never is a delay long enough to disable the fallback to the peer port.
const never = time.Hour

// lifeProbe returns the probe function for a member. For this host's member, which must serve on its
// client port, and for unstarted members, the join monitors the peer port separately. Their probe uses
// the peer port only if their client URLs are unusable from this host.
func (l *Looker) lifeProbe(t Target, cluster ID) func(context.Context) (lifeCheck, error) {
	defaultDelay := l.Reach.EndpointTimeout / 2
	if !t.Started() || peerurl.SameSet(t.PeerURLs, l.Ours) {
		defaultDelay = never
	}
	peerDelay := defaultDelay
	var respondedAt time.Time
	return func(ctx context.Context) (lifeCheck, error) {
		v, err := l.lifeCheck(ctx, t, cluster, peerDelay)
		switch {
		case err == nil && v.way == ClientPort:
			respondedAt, peerDelay = time.Now(), defaultDelay
		case errors.Is(v.clientErr, errNoResponse): // try the peer port sooner next time; a recovered client port still responds first
			peerDelay = defaultDelay / 50
		}
		v.respondedAt = respondedAt
		return v, err
	}
}

// lifeCheck queries a member's client port and falls back to the Alive hook or the peer port. A
// firewall, load balancer or certificate may hide a healthy voter from this host only. After
// peerDelay, both ports are queried in parallel, and the first response cancels the other request.
func (l *Looker) lifeCheck(ctx context.Context, t Target, cluster ID, peerDelay time.Duration) (lifeCheck, error) {
	if l.Reach.Alive != nil {
		return l.byClientPortOrHook(ctx, t, cluster)
	}
	bounded, cancel := context.WithTimeout(ctx, probe.Timeout)
	defer cancel()
	var fromPeer lifeCheck
	var peerErr error
	done := make(chan struct{})
	read := func() {
		defer close(done)
		if fromPeer, peerErr = l.byPeerPort(bounded, t, cluster); peerErr == nil || isResponse(peerErr) {
			cancel()
		}
	}
	timer := time.AfterFunc(peerDelay, read)
	v, clientErr := l.byClientPort(bounded, t, cluster)
	if clientErr == nil {
		cancel()
	}
	switch early := timer.Stop(); {
	case !early:
		<-done
	case clientErr != nil && (peerDelay < never || misrouted(t, clientErr)):
		read()
	default:
		return v, clientErr
	}
	if errors.Is(clientErr, context.Canceled) {
		clientErr = errNoResponse
	}
	switch {
	case clientErr == nil:
		return v, nil
	case peerErr != nil:
		return lifeCheck{}, joinPortErrors(t, clientErr, peerErr)
	}
	fromPeer.clientErr = clientErr
	return fromPeer, nil
}

// errNoResponse reports a client port that had not responded when the peer port did.
var errNoResponse = reason.Within(context.DeadlineExceeded, errors.New("no response"))

// joinPortErrors combines the errors of the client port and the peer port. It
// includes the latter only if the peer port responded or is the only usable port.
func joinPortErrors(t Target, clientErr, peerErr error) error {
	if isResponse(peerErr) || misrouted(t, clientErr) && !errors.Is(peerErr, errNoPath) {
		return fmt.Errorf("%w; on its peer port: %w", clientErr, peerErr)
	}
	return clientErr
}

// byClientPort requests the member's Status and checks the member and cluster ID. k0s members all
// advertise 127.0.0.1, so one server could otherwise count as three healthy voters.
func (l *Looker) byClientPort(ctx context.Context, t Target, cluster ID) (lifeCheck, error) {
	st, err := l.client.Status(ctx, t)
	if err == nil && (st.ID != t.ID || st.ClusterID != cluster) {
		err = &WrongServerError{Want: t.ID, Got: st.ID, Cluster: cluster, GotOne: st.ClusterID}
	}
	if err != nil {
		return lifeCheck{}, err
	}
	return lifeCheck{liveness: Alive, way: ClientPort, status: st}, nil
}

// byClientPortOrHook queries the client port for half of EndpointTimeout, so that the Alive hook
// can be called within the same read.
func (l *Looker) byClientPortOrHook(ctx context.Context, t Target, cluster ID) (lifeCheck, error) {
	requestCtx, cancel := context.WithTimeout(ctx, l.Reach.EndpointTimeout/2)
	defer cancel()
	v, clientErr := l.byClientPort(requestCtx, t, cluster)
	if clientErr == nil {
		return v, nil
	}
	requestCtx, stop := context.WithTimeout(ctx, l.Reach.EndpointTimeout)
	defer stop()
	state, err := hook.Call(requestCtx, func(ctx context.Context) (Liveness, error) { return l.Reach.Alive(ctx, t.Member) })
	if err != nil || state == Unknown {
		return lifeCheck{}, errors.Join(clientErr, err)
	}
	return lifeCheck{liveness: state, way: HostsWord}, nil
}

// byPeerPort performs a linearizable read on the member's peer port. Success proves that it is
// alive and in contact with the leader. The fallback for 3.4, /health, is disabled here because it
// writes to the raft log.
func (l *Looker) byPeerPort(ctx context.Context, t Target, cluster ID) (lifeCheck, error) {
	if l.Reach.Peer == PeerSkipped {
		return lifeCheck{}, errNoPath
	}
	t.ClientURLs, t.Known, t.MetricsURL = nil, nil, ""
	answer, err := l.client.Read(ctx, t)
	switch {
	case errors.Is(err, reason.ErrUnreachable), err == nil && (answer.Way != string(PeerPort) || answer.ClusterID != cluster):
		return lifeCheck{}, errNoPath
	case err != nil:
		return lifeCheck{}, err
	}
	return lifeCheck{liveness: Alive, way: PeerPort, status: Status{Version: answer.Version}}, nil
}

// misrouted reports whether a member's client URLs are unusable from this host: they lead to
// another server, are local to its machine, would expose the auth token, or are missing.
func misrouted(t Target, err error) bool {
	var wrong *WrongServerError
	return errors.As(err, &wrong) || errors.Is(err, errOnlyPlainURLs) || onlyLocal(t.Member)
}

// onlyLocal reports whether the member has published client URLs that work only on its own machine.
func onlyLocal(m Member) bool { return m.Started() && peerurl.OnlyLocal(m.ClientURLs, m.PeerURLs) }

// recordEndpoints records which member responded at each of the caller's endpoints. It reports
// whether this gives access to a member that advertises only local client URLs.
func (l *Looker) recordEndpoints(endpoints []Endpoint) (gainedAccess bool) {
	l.known = map[ID][]string{}
	for _, e := range endpoints {
		if e.Err != nil {
			continue
		}
		id := e.Status.ID
		l.known[id] = append(l.known[id], e.URL)
		m, listed := l.Last.ByID(id)
		gainedAccess = gainedAccess || listed && onlyLocal(m.Member) && m.Status.ID == 0
	}
	return gainedAccess
}

// LeadsElsewhere reports whether another server responds at the member's client URLs.
func (s Seen) LeadsElsewhere() bool {
	var wrong *WrongServerError
	return errors.As(s.Err, &wrong)
}

const (
	observeInterval = 900 * time.Millisecond // minimum interval between two checks of whether a member is down
	observeTimeout  = 2 * time.Second        // time limit per check; together with the following pause, it is below LongestGap
)

// Suspect makes all later reads monitor whether the member is down, see [Silence]. Call it for a member
// that should be removed if it is dead or has never run.
func (l *Looker) Suspect(id ID) {
	if l.Silences == nil {
		l.Silences = map[ID]Silence{}
	}
	if _, known := l.Silences[id]; !known {
		l.Silences[id] = Silence{}
	}
}

// observeSuspects updates the Silence of each member passed to Suspect, from the leader's metrics and a
// request to the member's peer port.
func (l *Looker) observeSuspects(ctx context.Context, s *Snapshot) {
	maps.DeleteFunc(l.Silences, func(id ID, _ Silence) bool { _, listed := s.ByID(id); return !listed })
	var due []*Seen
	for i := range s.Members {
		m := &s.Members[i]
		silence, suspected := l.Silences[m.ID]
		m.Silence = silence
		if age := s.At.Sub(silence.Newest); suspected && (age < 0 || age >= observeInterval) {
			due = append(due, m)
		}
	}
	if len(due) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(l.Reach.EndpointTimeout, observeTimeout))
	defer cancel()
	var wg sync.WaitGroup
	var metrics Metrics
	var metricsErr error
	wg.Go(func() { metrics, metricsErr = l.leaderMetrics(ctx, *s) })
	signs := make([]string, len(due))
	for i, m := range due {
		wg.Go(func() { signs[i] = l.signOfLife(ctx, *m) })
	}
	wg.Wait()
	leader, _ := s.ByID(s.Leader)
	for i, m := range due {
		observed := observation{At: s.At, Leader: s.Leader, Term: leader.Status.Term, Bytes: metrics.Peers[m.ID].Received, Sign: signs[i]}
		if metricsErr != nil {
			observed.Deaf = metricsErr.Error()
		}
		m.Silence = l.Silences[m.ID].withObservation(observed)
		l.Silences[m.ID] = m.Silence
	}
}

// leaderMetrics returns the leader's metrics, after checking their server ID.
func (l *Looker) leaderMetrics(ctx context.Context, s Snapshot) (Metrics, error) {
	leader, ok := s.ByID(s.Leader)
	if !ok || s.NoQuorum || leader.Liveness != Alive || leader.Status.ID == 0 {
		return Metrics{}, errors.New("the leader's client port is unreachable")
	}
	m, err := l.client.Metrics(ctx, leader.Target)
	if err == nil && m.ServerID != leader.ID {
		err = &WrongServerError{Want: leader.ID, Got: m.ServerID, Cluster: s.ClusterID, GotOne: s.ClusterID}
	}
	if err != nil {
		return Metrics{}, fmt.Errorf("cannot read the metrics of leader %s: %w", leader.ID, err)
	}
	return m, nil
}

// signOfLife describes a response from one of the member's ports, or returns "" if there was
// none. Any server that responds at its peer URLs counts, and prevents the member from being
// declared dead.
func (l *Looker) signOfLife(ctx context.Context, m Seen) string {
	if m.Liveness == Alive {
		return string(lifesign.Running)
	}
	list, err := l.client.PeerMembers(ctx, m.Target)
	switch {
	case err == nil:
		return lifesign.PeerPort.Text(fmt.Sprint("cluster ", list.ClusterID))
	case isResponse(err):
		return lifesign.PeerPort.Text(err.Error())
	}
	return ""
}

// isResponse reports whether err results from an HTTP or TLS response.
func isResponse(err error) bool {
	return errors.As(err, new(*WrongServerError)) || errors.As(err, new(*Unready)) || errors.As(err, new(*followUpError)) ||
		errors.Is(err, errUnidentified) || errors.Is(err, reason.ErrGone) || classify.TLSRefused(err)
}
