package ask

import (
	"context"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// CheckURLs finds out whether servers listen on peer URLs.
func (a *Cluster) CheckURLs(ctx context.Context, urls []string) []decide.URLCheck {
	ctx, cancel := a.limit(ctx)
	defer cancel()
	return all(urls, func(url string) decide.URLCheck { return a.checkURL(ctx, url) })
}

// checkURL makes a second request if the first fails or takes half of the time limit. One lost
// response must not hide a server that the members would reach.
func (a *Cluster) checkURL(ctx context.Context, url string) decide.URLCheck {
	ctx, cancel := context.WithCancel(ctx)
	answers := make(chan decide.URLCheck, 2)
	var asked sync.WaitGroup
	defer asked.Wait()
	defer cancel()
	ask := func() {
		replies, err := a.Client.Ask(ctx, url)
		answers <- decide.URLCheck{URL: url, Replies: replies, Err: err}
	}
	asked.Go(ask)
	halfTime := time.NewTimer(a.Reach.EndpointTimeout / 2)
	defer halfTime.Stop()
	var first decide.URLCheck
	select {
	case first = <-answers:
		if first.Conclusive() || ctx.Err() != nil {
			return first
		}
		asked.Go(ask)
	case <-halfTime.C:
		asked.Go(ask)
		if first = <-answers; first.Conclusive() {
			return first
		}
	}
	if second := <-answers; second.Conclusive() {
		return second
	}
	return first
}

// Responders finds out whether the servers at peer URLs are the member with this ID.
func (a *Cluster) Responders(ctx context.Context, s cluster.Snapshot, id cluster.ID, urls []string) decide.Responders {
	found := decide.Responders{}
	for i, answer := range all(urls, func(url string) cluster.Answer { return a.Identify(ctx, s, id, url) }) {
		if answer.Way == string(cluster.PeerPort) {
			found[urls[i]] = answer.Identity
		}
	}
	return found
}

// Identify finds out whether the server at url is the member with this ID; zero if that fails.
func (a *Cluster) Identify(ctx context.Context, s cluster.Snapshot, id cluster.ID, url string) cluster.Answer {
	ctx, cancel := a.limit(ctx)
	defer cancel()
	answer, err := a.Client.Who(ctx, url, s.ClusterID, id)
	if err != nil {
		return cluster.Answer{}
	}
	return answer
}

// LeaderConfirmsRemoval reports whether the leader's peer port rejects the member as removed
// (status 410). The leader must identify itself on the same connection.
func (a *Cluster) LeaderConfirmsRemoval(ctx context.Context, s cluster.Snapshot, id cluster.ID) bool {
	leader, _ := s.ByID(s.Leader)
	if len(leader.PeerURLs) == 0 {
		return false
	}
	ctx, cancel := a.limit(ctx)
	defer cancel()
	about := a.Identify(ctx, s, id, leader.PeerURLs[0])
	if about.Identity != cluster.WasRemoved {
		return false
	}
	itself := a.Identify(ctx, s, leader.ID, leader.PeerURLs[0])
	return itself.Identity == cluster.TheMember && itself.Conn == about.Conn && itself.Conn != ""
}
