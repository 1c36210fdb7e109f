package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/probe"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Looker reads a cluster repeatedly, for example during a join; [Look] reads it once. A normal read
// waits only for the member list and the leader's Status. The other members are probed in the
// background, and the snapshot holds their last response with its time. A fresh read waits for the
// Status of all voters.
type Looker struct {
	Reach      Reach    // the client's settings, with defaults applied
	Ours       []string // the peer URLs of this host's member, which MetricsURL belongs to
	MetricsURL string
	Last       Snapshot
	Coming     bool // the last read found a leader but got no linearizable list yet
	// Endpoints returns the client URLs to dial for a member; nil for the advertised URLs.
	Endpoints func(Member) []string
	// ReuseStatus is how long reads may reuse a member's status instead of requesting it again.
	// It has no effect on a fresh read, or if the linearizable member list fails.
	ReuseStatus time.Duration
	// The following fields hold results of earlier reads. They can be carried over from another
	// Looker.
	Of       ID               // cluster ID; 0 accepts the first cluster that responds
	Since    map[ID]time.Time // when a member was first seen
	Silences map[ID]Silence   // evidence that a member is down, for members passed to [Looker.Suspect]

	client Client
	wake   func()          // called when a member starts responding
	ctx    context.Context // context of the probes
	cancel context.CancelFunc
	wg     sync.WaitGroup
	probes map[ID]*memberProbe
	led    map[ID]bool      // members that were seen as leader
	voted  map[ID]time.Time // when a member was seen to become a voter; zero if it was one at the first read
	known  map[ID][]string  // the caller's endpoints, by responding member
	ghosts ghostCheck
	v2     map[ID]*v2Check
}

// Context returns the context of the probes. Close cancels it.
func (l *Looker) Context() context.Context { return l.ctx }

// memberProbe is a member with its background probe.
type memberProbe struct {
	target    Target
	since     time.Time
	requested time.Time // time of the last status request
	status    *probe.Probe[lifeCheck]
	stop      context.CancelFunc
}

// NewLooker returns a Looker that calls wake when a member starts responding. It sends no request
// before the first Look. The caller must call Close.
func NewLooker(ctx context.Context, client Client, wake func()) *Looker {
	ctx, cancel := context.WithCancel(ctx)
	l := &Looker{Reach: client.Reach(), client: client, wake: wake, ctx: ctx, cancel: cancel, probes: map[ID]*memberProbe{}, led: map[ID]bool{}, voted: map[ID]time.Time{}}
	l.ghosts, l.v2 = ghostCheck{ghost: map[ID]bool{}, failures: map[ID]int{}}, map[ID]*v2Check{}
	l.Reach.EndpointTimeout = cmp.Or(l.Reach.EndpointTimeout, endpointTimeout)
	return l
}

// Close ends all probes and waits for them.
func (l *Looker) Close() {
	l.cancel()
	l.wg.Wait()
}

// Look reads the cluster once. If fresh is true, it waits for all voters, up to one EndpointTimeout
// in total. The first read is always fresh.
func (l *Looker) Look(ctx context.Context, fresh bool) (Snapshot, error) {
	if l.Last.At.IsZero() {
		return l.firstRead(ctx)
	}
	return l.readUntilOneLeader(ctx, fresh)
}

// firstRead performs the first read. In parallel, it checks that all of the caller's endpoints
// belong to one cluster, because all later requests rely on that.
func (l *Looker) firstRead(ctx context.Context) (Snapshot, error) {
	readCtx, stop := context.WithCancel(ctx)
	defer stop()
	compareCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	expected, awaitComparison := l.Of, l.compareEndpoints(compareCtx, stop)
	_, err := l.readUntilOneLeader(readCtx, true)
	if err != nil && readCtx.Err() == nil && !errors.Is(err, reason.ErrWrongCluster) {
		cancel()
	}
	endpoints, mismatch := awaitComparison()
	if mismatch != nil && compareCtx.Err() == nil {
		err = mismatch
	}
	if err == nil {
		err = sameCluster(endpoints, l.Last.ClusterID)
	}
	if err != nil {
		l.Last, l.Of = Snapshot{}, expected // the list may have come from a wrong endpoint
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return Snapshot{}, withUnusableEndpoints(err, endpoints)
		}
		return Snapshot{}, l.explainOwnEndpoints(err)
	}
	if l.recordEndpoints(endpoints) {
		if _, err := l.readUntilOneLeader(ctx, true); err != nil {
			return Snapshot{}, err
		}
	}
	l.Last.Unused, l.Last.usable = splitUsable(endpoints)
	l.Last.Unused = append(l.Last.Unused, endpointWarnings(endpoints, l.Last)...)
	return l.Last, nil
}

// readUntilOneLeader reads the cluster until all responding voters report the same leader. They may
// disagree briefly: responses can be one read old, and a partitioned leader takes time to step
// down. Each retry requests the list from the same servers, because the highest term may belong to
// another history of the cluster.
func (l *Looker) readUntilOneLeader(ctx context.Context, fresh bool) (Snapshot, error) {
	before := l.Last
	for began := time.Now(); ; fresh = true {
		s, err := l.readOnce(ctx, fresh)
		if err != nil {
			return s, err
		}
		mismatch := checkSingleLeader(s)
		if mismatch == nil {
			return s, nil
		}
		l.Last = before
		waited := time.Since(began)
		if waited >= maxStepDownTime {
			return Snapshot{}, mismatch
		}
		if !pace.Sleep(ctx, waited/10+5*time.Millisecond) {
			return Snapshot{}, ctx.Err()
		}
	}
}

// maxStepDownTime is the longest time that a partitioned leader needs to step down: two election
// timeouts, each 1 second by default and 5 seconds on high-latency links.
const maxStepDownTime = 10 * time.Second

// checkSingleLeader returns an error if the voters report different leaders. The cluster has then
// split into two histories with the same cluster ID, and a write could reach the wrong one.
func checkSingleLeader(s Snapshot) error {
	var reports []string
	leaders := map[ID]bool{}
	for _, m := range s.LiveVoters() {
		if m.Status.Leader != 0 {
			leaders[m.Status.Leader] = true
			reports = append(reports, fmt.Sprintf("%s follows %s", m.Member, m.Status.Leader))
		}
	}
	if len(leaders) < 2 {
		return nil
	}
	return reason.WithHint(reason.Of(reason.ErrDiverged, "the cluster has split: %s", strings.Join(reports, "; ")), splitClusterHint)
}

func (l *Looker) readOnce(ctx context.Context, fresh bool) (Snapshot, error) {
	l.Coming = false
	list, listErr := l.list(ctx)
	if list.ClusterID == 0 {
		return Snapshot{}, listErr
	}
	switch {
	case l.Of != 0 && list.ClusterID != l.Of:
		return Snapshot{}, wrongCluster(list, l.Of)
	case l.Reach.ClusterID != 0 && list.ClusterID != l.Reach.ClusterID:
		return Snapshot{}, wrongCluster(list, l.Reach.ClusterID)
	}
	l.Of = list.ClusterID
	l.syncProbes(list)
	if fresh || listErr != nil || !l.statusReusable() {
		l.awaitStatus(ctx, list, fresh)
	}
	if err := ctx.Err(); err != nil {
		return Snapshot{}, err
	}
	l.Last = l.snapshot(list, fresh)
	if l.Coming = listErr != nil && l.Last.led(); l.Coming {
		return Snapshot{}, reason.Because(reason.ErrNoList, listErr)
	}
	if l.Last.NoQuorum = listErr != nil; fresh {
		l.recheckStatus(ctx, l.Last)
	}
	l.markGhosts(ctx, &l.Last, list.By)
	l.observeSuspects(ctx, &l.Last)
	return l.Last, nil
}

// list requests the linearizable member list from the known voters or the caller's endpoints. If
// that fails, it returns a serializable list together with the error, so that the members can be
// queried for a quorum.
func (l *Looker) list(ctx context.Context) (List, error) {
	bounded, cancel := context.WithTimeout(ctx, l.Reach.EndpointTimeout)
	defer cancel()
	list, err := l.client.List(bounded, l.listSources()...)
	if err == nil || ctx.Err() != nil || classify.Of(err) == classify.Fatal {
		return list, err
	}
	retryCtx, cancelRetry := context.WithTimeout(ctx, l.Reach.EndpointTimeout)
	defer cancelRetry()
	sources := []Target{l.Last.own()}
	for _, m := range l.Last.LiveVoters() {
		sources = append(sources, m.Target)
	}
	list, localErr := firstSuccess(retryCtx, sources, l.client.ListAt)
	switch otherCluster := errors.Is(err, reason.ErrWrongCluster); {
	case localErr == nil && otherCluster: // another cluster has taken some URLs; the remaining members will respond
		return list, reason.Of(reason.ErrNoList, "%v", err)
	case localErr == nil || otherCluster:
		return list, err
	}
	return List{}, classify.ListFailure(err)
}

// listSources returns the servers to request the member list from: the trusted voters of the last read
// (see [Snapshot.Witnesses]), otherwise the caller's endpoints. Learners reject this request.
func (l *Looker) listSources() []Target {
	var targets []Target
	for _, m := range l.Last.Witnesses() {
		if m.Started() && m.Status.ID != 0 {
			targets = append(targets, m.Target)
		}
	}
	if len(targets) == 0 {
		targets = append(targets, l.Last.own())
	}
	return targets
}

// syncProbes starts a probe for each new member, restarts it if the URLs changed, and stops those
// of removed members.
func (l *Looker) syncProbes(list List) {
	listed := map[ID]bool{}
	for _, m := range list.Members {
		listed[m.ID] = true
		t := l.Target(m)
		w, ok := l.probes[m.ID]
		if ok && sameTarget(w.target, t) {
			w.target.Member = m
			continue
		}
		since, seen := l.Since[m.ID]
		if !seen {
			since = time.Now()
		}
		if ok {
			since = w.since
			w.stop()
		}
		l.probes[m.ID] = l.startProbe(t, list.ClusterID, since)
	}
	for id, w := range l.probes {
		if !listed[id] {
			w.stop()
			delete(l.probes, id)
		}
	}
}

func sameTarget(a, b Target) bool {
	return a.ClusterID == b.ClusterID && slices.Equal(a.ClientURLs, b.ClientURLs) && a.MetricsURL == b.MetricsURL && slices.Equal(a.PeerURLs, b.PeerURLs) && slices.Equal(a.Known, b.Known)
}

// Target returns m with the URLs to dial for it.
func (l *Looker) Target(m Member) Target {
	t := Target{Member: m, ClusterID: l.Of}
	if l.Endpoints != nil {
		t.ClientURLs = l.Endpoints(m)
	} else if onlyLocal(m) {
		t.Known = l.known[m.ID]
	}
	if peerurl.SameSet(m.PeerURLs, l.Ours) {
		t.MetricsURL = l.MetricsURL
	}
	return t
}

func (l *Looker) startProbe(t Target, cluster ID, since time.Time) *memberProbe {
	ctx, stop := context.WithCancel(l.ctx)
	return &memberProbe{target: t, since: since, stop: stop,
		status: probe.New(ctx, &l.wg, l.wake, nil, l.lifeProbe(t, cluster))}
}

// statusReusable reports whether a leader is known and every status is younger than ReuseStatus.
// A new or changed member has no status yet.
func (l *Looker) statusReusable() bool {
	for _, w := range l.probes {
		if time.Since(w.requested) >= l.ReuseStatus {
			return false
		}
	}
	return l.Last.Leader != 0
}

// awaitStatus triggers all probes and waits for the leader's, or for those of all voters if fresh
// is true.
func (l *Looker) awaitStatus(ctx context.Context, list List, fresh bool) {
	bounded, cancel := context.WithTimeout(ctx, l.Reach.EndpointTimeout)
	defer cancel()
	pending := map[ID]<-chan struct{}{}
	for _, m := range list.Members {
		w := l.probes[m.ID]
		w.requested, pending[m.ID] = time.Now(), w.status.Request()
	}
	if fresh {
		for _, m := range list.Members {
			if done := pending[m.ID]; done != nil && !m.Learner && !l.ownPortPending(m) && !l.hung(m.ID) {
				wait(bounded, done)
			}
		}
		return
	}
	if done := pending[l.Last.Leader]; done != nil {
		wait(bounded, done)
	}
}

// hung reports whether the pending request to a member is older than EndpointTimeout. Reads do not
// wait for it again.
func (l *Looker) hung(id ID) bool {
	sentAt := l.probes[id].status.Latest().SentAt
	return !sentAt.IsZero() && time.Since(sentAt) >= l.Reach.EndpointTimeout
}

// ownPortPending reports whether m is this host's member and its client port has not responded yet. Only
// the background probe waits for that port.
func (l *Looker) ownPortPending(m Member) bool {
	last, known := l.Last.ByID(m.ID)
	return known && !last.Answered() && peerurl.SameSet(m.PeerURLs, l.Ours)
}

func wait(ctx context.Context, done <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-done:
	}
}

func (l *Looker) snapshot(list List, fresh bool) Snapshot {
	s := Snapshot{At: time.Now(), ClusterID: list.ClusterID, Fresh: fresh, Unused: l.Last.Unused, usable: l.Last.usable}
	for _, m := range list.Members {
		s.Members = append(s.Members, l.seen(m))
	}
	s.Leader = leaderOf(s)
	s.Index = indexOf(s)
	l.led[s.Leader] = true
	for i, m := range s.Members {
		s.Members[i].Led, s.Members[i].Voted = l.led[m.ID], l.becameVoter(m.Member, s.At)
	}
	return s
}

// becameVoter returns when m was first seen as a voter after being a learner or unlisted. It
// returns zero if m was already a voter at the first read.
func (l *Looker) becameVoter(m Member, now time.Time) time.Time {
	at, known := l.voted[m.ID]
	switch {
	case m.Learner:
		delete(l.voted, m.ID)
	case !known && !l.Last.At.IsZero():
		at = now
		fallthrough
	default:
		l.voted[m.ID] = at
	}
	return at
}

func (l *Looker) seen(m Member) Seen {
	w := l.probes[m.ID]
	a := w.status.Latest()
	s := Seen{Member: m, Target: w.target, Since: w.since, Status: a.Value.status, At: a.Value.respondedAt, Err: a.Err}
	if a.Live(l.Reach.EndpointTimeout) {
		s.Liveness, s.Way, s.Err = a.Value.liveness, a.Value.way, a.Value.clientErr
	}
	return s
}

// led reports whether the cluster has a leader, even an unidentified one. A voter found alive by
// its peer port or the hook has just served a linearizable read, which needs a leader.
func (s Snapshot) led() bool {
	return s.Leader != 0 || slices.ContainsFunc(s.LiveVoters(), func(m Seen) bool { return m.Way != ClientPort })
}

// leaderOf returns the leader reported by the live voter with the highest term.
func leaderOf(s Snapshot) ID {
	var leader ID
	var term uint64
	for _, m := range s.LiveVoters() {
		if m.Status.Leader != 0 && m.Status.Term >= term {
			leader, term = m.Status.Leader, m.Status.Term
		}
	}
	return leader
}

// indexOf returns the leader's commit index or, if the leader is unreachable, the highest one among
// the voters.
func indexOf(s Snapshot) uint64 {
	var highest uint64
	for _, m := range s.Witnesses() {
		if m.ID == s.Leader && m.Status.ID != 0 {
			return m.Status.Index
		}
		highest = max(highest, m.Status.Index)
	}
	return highest
}

// Revive restarts the Looker with a new context, so that a rollback can read the cluster after the
// caller's context has ended.
func (l *Looker) Revive(ctx context.Context) {
	l.Close()
	l.ctx, l.cancel = context.WithCancel(ctx)
	l.probes = map[ID]*memberProbe{}
}

// wrongCluster describes the server that returned the member list of another cluster.
func wrongCluster(list List, want ID) error {
	server := "an endpoint"
	for _, m := range list.Members {
		if m.ID == list.By && len(m.ClientURLs) > 0 {
			server = reason.Shown(strings.Join(m.ClientURLs, ","))
		}
	}
	return reason.Of(reason.ErrWrongCluster, "%s belongs to cluster %s, expected %s", server, list.ClusterID, want)
}
