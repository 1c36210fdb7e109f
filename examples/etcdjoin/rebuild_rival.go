package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/member"
)

var errTwoClusters = errors.New("two clusters are serving")

// requireOnlyCluster fails if a dropped member serves another cluster. Two survivors that are rebuilt at the
// same time pass all earlier checks, because both servers are stopped. The later one finds the other here.
func (r *rebuild) requireOnlyCluster(ctx context.Context) error {
	var servers [][]string
	for _, m := range r.record.Dropped {
		servers = append(servers, peerurl.Without(likelyClientURLs(m, r.server.ClientURLs), r.ownURLs()))
	}
	findings := r.probe(ctx, servers...)
	if ctx.Err() != nil {
		r.out.note(member.Warned, "cannot check whether a dropped member serves another cluster. Next: run the same command again")
	}
	for _, f := range findings {
		url := reason.ShownURL(f.url)
		switch {
		case f.hasLeader() && f.clusterID == 0 && isOnlyVoter(r.data):
			r.out.note(member.Warned, fmt.Sprintf("the dropped member at %s has a quorum, so two clusters are probably serving; "+
				"its cluster ID needs a login. Next: keep the clients stopped, and compare etcdjoin status on both hosts", url))
		case f.clusterID != 0 && f.clusterID != r.record.ClusterID:
			return fmt.Errorf("%w: the rebuilt cluster %s on this host, and cluster %s at %s. Next: keep the clients stopped, "+
				"choose the cluster to give up, and run etcdjoin join --archive-cluster with its ID on its hosts",
				errTwoClusters, r.record.ClusterID, f.clusterID, url)
		}
	}
	return nil
}
