package ask

import (
	"context"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/version"
)

// V2Voters returns the working voters of etcd 3.5 that run with --enable-v2. Unlike [cluster.Looker.CheckV2], it waits
// for each response.
func (a *Cluster) V2Voters(ctx context.Context, s cluster.Snapshot) []cluster.Member {
	voters := slices.DeleteFunc(s.VotersInContact(), func(m cluster.Seen) bool {
		release, err := version.Parse(m.Status.Version)
		return err != nil || release.Minor() != 5 || decide.MayBeStarting(s, m)
	})
	return passing(voters, func(m cluster.Seen) bool {
		if a.withMissedStatus(ctx, s, m).Way != cluster.ClientPort {
			return false
		}
		enabled, err := persistFor(ctx, a, httpPortOf(m.ID), func(ctx context.Context) (bool, error) { return a.Client.ServesV2(ctx, m.Target) })
		return err == nil && enabled
	})
}
