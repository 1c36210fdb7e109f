package ask

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// WithNewStatus returns the members with a new status, which it requests in their order; nil if a request fails.
func (a *Cluster) WithNewStatus(ctx context.Context, members []cluster.Seen) (renewed []cluster.Seen) {
	ctx, cancel := a.limit(ctx)
	defer cancel()
	for _, m := range members {
		status, err := a.ClientPort(ctx, m.Target)
		if err != nil {
			return nil
		}
		m.Status = status
		renewed = append(renewed, m)
	}
	return renewed
}
