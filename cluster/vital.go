package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/probe"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// vital is a sign of life of one member.
type vital struct {
	liveness Liveness
	way      Port      // by which it came
	status   Status    // its own; on its peer port a member tells its version alone
	own      time.Time // when its client port last answered under its ID
	away     error     // what its client port came to, where another way told
}

// never is when a peer port has its turn that is left to the watch.
const never = time.Hour

// vitals is the request of a member's probe. The peer port of our own member, whose client
// port has to serve, and of one that never ran is left to the watch, unless their client
// URLs cannot be meant for us.
func (l *Looker) vitals(t Target, cluster ID) func(context.Context) (vital, error) {
	usual := l.Reach.EndpointTimeout / 2
	if !t.Started() || peerurl.SameSet(t.PeerURLs, l.Ours) {
		usual = never
	}
	turn := usual
	var own time.Time
	return func(ctx context.Context) (vital, error) {
		v, err := l.vital(ctx, t, cluster, turn)
		switch {
		case err == nil && v.way == ClientPort:
			own, turn = time.Now(), usual
		case errors.Is(v.away, errMute): // looks wait no more for it; if it serves again, it answers before a read does
			turn = usual / 50
		}
		v.own = own
		return v, err
	}
}

// vital asks one member at its client port, and where that fails by the host's hook, or at
// its peer port: a firewall, a balancer or a certificate may keep from us alone a voter that
// the quorum counts on. A client port that is silent is still waited for when it is the
// peer port's turn; whichever answers first ends the other.
func (l *Looker) vital(ctx context.Context, t Target, cluster ID, turn time.Duration) (vital, error) {
	if l.Reach.Alive != nil {
		return l.orByHook(ctx, t, cluster)
	}
	bounded, cancel := context.WithTimeout(ctx, probe.Patience)
	defer cancel()
	var other vital
	var err error
	over := make(chan struct{})
	read := func() {
		defer close(over)
		if other, err = l.byPeerPort(bounded, t, cluster); err == nil || answered(err) {
			cancel()
		}
	}
	timer := time.AfterFunc(turn, read)
	v, away := l.byClientPort(bounded, t, cluster)
	if away == nil {
		cancel()
	}
	switch early := timer.Stop(); {
	case !early:
		<-over
	case away != nil && (turn < never || astray(t, away)):
		read()
	default:
		return v, away
	}
	if errors.Is(away, context.Canceled) {
		away = errMute
	}
	switch {
	case away == nil:
		return v, nil
	case err != nil:
		return vital{}, besides(t, away, err)
	}
	other.away = away
	return other, nil
}

// errMute is what a client port comes to that was silent until the peer port had answered.
var errMute = reason.Within(context.DeadlineExceeded, errors.New("no response"))

// besides is what both ports came to. A peer port that is as silent, or has no such read,
// adds nothing, unless it is the only one that could be meant for us.
func besides(t Target, away, err error) error {
	if answered(err) || astray(t, away) && !errors.Is(err, errNoPath) {
		return fmt.Errorf("%w; on its peer port: %w", away, err)
	}
	return away
}

// byClientPort is the member's Status. It counts only under its own member and cluster ID:
// k0s members all advertise 127.0.0.1, and three healthy voters can be one.
func (l *Looker) byClientPort(ctx context.Context, t Target, cluster ID) (vital, error) {
	st, err := l.client.Status(ctx, t)
	if err == nil && (st.ID != t.ID || st.ClusterID != cluster) {
		err = &WrongServerError{Want: t.ID, Got: st.ID, Cluster: cluster, GotOne: st.ClusterID}
	}
	if err != nil {
		return vital{}, err
	}
	return vital{liveness: Alive, way: ClientPort, status: st}, nil
}

// orByHook gives the host's hook its turn within the EndpointTimeout that a look waits for.
func (l *Looker) orByHook(ctx context.Context, t Target, cluster ID) (vital, error) {
	asking, cancel := context.WithTimeout(ctx, l.Reach.EndpointTimeout/2)
	defer cancel()
	v, away := l.byClientPort(asking, t, cluster)
	if away == nil {
		return v, nil
	}
	asking, stop := context.WithTimeout(ctx, l.Reach.EndpointTimeout)
	defer stop()
	word, err := hook.Call(asking, func(ctx context.Context) (Liveness, error) { return l.Reach.Alive(ctx, t.Member) })
	if err != nil || word == Unknown {
		return vital{}, errors.Join(away, err)
	}
	return vital{liveness: word, way: HostsWord}, nil
}

// byPeerPort is one linearizable read through the member's own peer port, bound to it:
// it lives, and is in contact with the leader. 3.4 has none, and what stands in for it
// there goes through the log, which nothing may that only looks.
func (l *Looker) byPeerPort(ctx context.Context, t Target, cluster ID) (vital, error) {
	t.ClientURLs, t.Known, t.MetricsURL = nil, nil, ""
	answer, err := l.client.Read(ctx, t)
	switch {
	case errors.Is(err, reason.ErrUnreachable), err == nil && (answer.Way != string(PeerPort) || answer.ClusterID != cluster):
		return vital{}, errNoPath
	case err != nil:
		return vital{}, err
	}
	return vital{liveness: Alive, way: PeerPort, status: Status{Version: answer.Version}}, nil
}

// astray reports whether a member's client URLs cannot be meant for us: another server
// answers there, or they are those of its own machine alone, or it has none.
func astray(t Target, err error) bool {
	var wrong *WrongServerError
	return errors.As(err, &wrong) || onlyLocal(t.Member)
}

// onlyLocal reports whether the member has published no client URL that other machines
// can reach, though they reach its peer port: it is not that all run on one machine.
func onlyLocal(m Member) bool {
	return m.Started() && !slices.ContainsFunc(m.ClientURLs, reaches) && slices.ContainsFunc(m.PeerURLs, reaches)
}

// reaches reports whether a URL leads to the same server from every machine.
func reaches(raw string) bool {
	u, err := peerurl.Parse(raw)
	return err != nil || !u.Loopback() && !u.Unspecified()
}

// learn notes which of the caller's endpoints is whose, and reports whether that is
// news of a member that no client URL of its own leads to.
func (l *Looker) learn(told []Endpoint) (news bool) {
	l.known = map[ID][]string{}
	for _, e := range told {
		if e.Err != nil {
			continue
		}
		id := e.Status.ID
		l.known[id] = append(l.known[id], e.URL)
		m, listed := l.Last.ByID(id)
		news = news || listed && onlyLocal(m.Member) && m.Status.ID == 0
	}
	return news
}

// LeadsElsewhere reports whether another server answers at the member's client URLs.
func (s Seen) LeadsElsewhere() bool {
	var wrong *WrongServerError
	return errors.As(s.Err, &wrong)
}
