package cluster

import (
	"cmp"
	"context"
	"slices"
)

// newestLocalList returns the local list of the voter with the most committed entries, if the last read has found no
// quorum; otherwise first. A voter that is cut off can lack the new voter whose start would restore the quorum.
func (l *Looker) newestLocalList(ctx context.Context, first List) List {
	voters := l.Last.LiveVoters()
	source, known := l.Last.ByID(first.By)
	if !l.Last.NoQuorum || !known || len(voters) == 0 {
		return first
	}
	newest := slices.MaxFunc(voters, func(a, b Seen) int { return cmp.Compare(a.Status.Index, b.Status.Index) })
	if newest.Status.Index <= source.Status.Index {
		return first
	}
	list, err := l.client.ListAt(ctx, newest.Target)
	if err != nil || list.ClusterID != first.ClusterID {
		return first
	}
	return list
}
