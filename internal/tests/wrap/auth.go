package wrap

import (
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// AuthRevisions adds an auth revision to the metrics, because the in-memory cluster has no users.
type AuthRevisions struct {
	Cluster
	Of func(cluster.ID) uint64 // 0 makes that member's metrics unreadable
}

// Metrics implements [cluster.Client].
func (c AuthRevisions) Metrics(ctx context.Context, at cluster.Target) (cluster.Metrics, error) {
	metrics, err := c.Cluster.Metrics(ctx, at)
	if err != nil {
		return metrics, err
	}
	if metrics.AuthRevision = c.Of(at.ID); metrics.AuthRevision == 0 {
		return cluster.Metrics{}, errors.New("403 Forbidden")
	}
	return metrics, nil
}
