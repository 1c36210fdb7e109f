package wrap

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// KeyHashes makes the in-memory cluster, which has no keys, a [cluster.KeyHasher].
type KeyHashes struct {
	Cluster
	Of func(context.Context, cluster.ID) (cluster.KeyHash, error)
}

// HashKeys implements [cluster.KeyHasher].
func (c KeyHashes) HashKeys(ctx context.Context, at cluster.Target, _ int64) (cluster.KeyHash, error) {
	return c.Of(ctx, at.ID)
}
