package clustertest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/pace"
)

// recordList records that p has served a linearizable member list to the caller's client.
func (c *Cluster) recordList(p *process) {
	isEndpoint := slices.ContainsFunc(c.own, func(url string) bool { return c.onClientURL(url) == p })
	if c.own != nil && (isEndpoint || checkClusterID(p, c.seen.ClusterID) == nil) {
		c.seen = c.listOf(p)
	}
}

// fallbackTime returns when a request that begins now stops waiting for the caller's endpoints alone.
func fallbackTime(ctx context.Context) time.Time {
	return time.Now().Add(min(pace.HalfTimeLeft(ctx), 2*time.Second))
}

// listWithFallback requests a member list from the targets. If they stand for the caller's endpoints and
// none responds, it requests the list from the seen members.
func (c *Cluster) listWithFallback(from []cluster.Target, at time.Time, w *wait, request func(*process) (cluster.List, error)) (cluster.List, error) {
	list, err := onClient(c, c.endpoints(from...), request)
	switch {
	case err == nil, c.seen.ClusterID == 0, len(from) != 1, !from[0].Own(), len(from[0].Dialled()) > 0, classify.EndpointResponded(err):
		return list, err
	case errors.Is(err, errWait) && c.now.Before(at):
		w.until(at)
		return list, err
	}
	if fromSeen, seenErr := c.listOfSeen(request); seenErr == nil || errors.Is(seenErr, errWait) {
		return fromSeen, seenErr
	}
	return list, err
}

// listOfSeen requests a member list from the seen members. A server that lists only itself comes last.
func (c *Cluster) listOfSeen(request func(*process) (cluster.List, error)) (cluster.List, error) {
	var urls, alone []string
	for _, m := range c.seen.Members {
		for _, url := range m.ClientURLs {
			switch p := c.onClientURL(url); {
			case p == nil, p.id != m.ID, p.host.data.cluster != c.seen.ClusterID:
			case len(c.viewOf(p)) == 1:
				alone = append(alone, url)
			default:
				urls = append(urls, url)
			}
		}
	}
	return onClient(c, append(urls, alone...), request)
}
