package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/pace"
)

// Look reads the cluster once: the member list, and what each member says of itself.
// Every endpoint has one EndpointTimeout, all together. It writes nothing and proposes
// nothing. A snapshot with NoQuorum is no error: it is what there is. An error has its reason:
// [ErrUnreachable], [ErrTLS], [ErrDenied], [ErrWrongCluster], [ErrDiverged].
//
// On it, [Foresee] computes what a change would do.
func Look(ctx context.Context, client Client) (Snapshot, error) {
	l := NewLooker(ctx, client, func() {})
	defer l.Close()
	s, err := l.Look(ctx, true)
	if err != nil && ctx.Err() == nil {
		err, _ = classify.Unseen(err)
	}
	return s, err
}

// Await is [Look], again until somebody answers: for a host that comes up beside its
// cluster. It ends with ctx, whose error then has the last one of a server beside it,
// or at once where no wait helps: refused TLS, no permission, another cluster, two histories of one.
func Await(ctx context.Context, client Client) (Snapshot, error) {
	return await(ctx, client, func(Snapshot) error { return nil })
}

// AwaitHealth is [Await], again until a quorum of the voters is well: for an installer
// between two of its steps. Its error says who is not, as [Snapshot.Ailing] does.
func AwaitHealth(ctx context.Context, client Client) (Snapshot, error) {
	return await(ctx, client, func(s Snapshot) error {
		if ailing := s.Ailing(); len(s.Voters())-len(ailing) < s.Quorum() {
			return errors.Join(ailing...)
		}
		return nil
	})
}

func await(ctx context.Context, client Client, missing func(Snapshot) error) (Snapshot, error) {
	pauses := pace.Faults()
	for {
		s, err := Look(ctx, client)
		if err != nil && ctx.Err() == nil {
			if _, final := classify.Unseen(err); final {
				return s, err
			}
		}
		if err == nil {
			err = missing(s)
		}
		if err == nil {
			return s, nil
		}
		timer := time.NewTimer(pauses.NextBackOff())
		select {
		case <-ctx.Done():
			timer.Stop()
			return Snapshot{}, fmt.Errorf("%w; last error: %w", ctx.Err(), err)
		case <-timer.C:
		}
	}
}
