package member

import (
	"context"
	"slices"
	"sync"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
)

// IndexedDataDir is a [DataDir] that reports how new its data is, as manifest.DataDir does.
// Without this method, data that is newer than the cluster's is archived like any other;
// see Config.ArchiveNewerData.
type IndexedDataDir interface {
	DataDir
	// AppliedIndex returns the raft index that the data has applied, or 0 if it is unknown.
	AppliedIndex(context.Context) (uint64, error)
}

// dataIndex returns the applied index of the data if its member is missing from the member list.
func (r *run) dataIndex(ctx context.Context, c decide.Case) (uint64, error) {
	dir, ok := r.config.DataDir.(IndexedDataDir)
	if _, listed := c.Snapshot.ByID(c.Data.MemberID); !ok || listed || c.Data.Kind != cluster.DataMember {
		return 0, nil
	}
	index, err := hook.Call(ctx, dir.AppliedIndex)
	if err != nil {
		return 0, hookFailed(err, "the data directory could not be inspected")
	}
	return index, nil
}

// refuseNewerLeftover keeps Abort from archiving newer data of a member that it did not remove.
func (r *run) refuseNewerLeftover(ctx context.Context, id cluster.ID) (err error) {
	if r.sent || id != r.left.MemberID || !r.holds(r.left, id) {
		return nil
	}
	c := decide.Case{Snapshot: r.looker.Last, Data: r.left, Policy: r.config.policy()}
	if c.DataIndex, err = r.dataIndex(ctx, c); err != nil {
		return err
	}
	return decide.NewerData(c)
}

// responders identifies the servers at the old and new peer URLs of a member that has moved.
func (r *run) responders(ctx context.Context, c decide.Case) decide.Responders {
	urls := decide.URLsToIdentify(c)
	if len(urls) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.reach.EndpointTimeout)
	defer cancel()
	found := decide.Responders{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, url := range urls {
		wg.Go(func() {
			if who, err := r.client.Who(ctx, url, c.Snapshot.ClusterID, c.Data.MemberID); err == nil && who.Way == string(cluster.PeerPort) {
				mu.Lock()
				defer mu.Unlock()
				found[url] = who.Identity
			}
		})
	}
	wg.Wait()
	return found
}

// urlsToSet returns the peer URLs of an update. It refuses a placeholder at which a server
// responds, because the members would connect to it.
func (r *run) urlsToSet(ctx context.Context, act decide.Act) ([]string, error) {
	if act.PeerURLs == nil {
		return r.urls, nil
	}
	if sharesURL(act.PeerURLs, r.urls) || sharesURL(act.PeerURLs, act.Member.PeerURLs) {
		return act.PeerURLs, nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.reach.EndpointTimeout)
	defer cancel()
	return act.PeerURLs, decide.Occupied(r.knockAt(ctx, act.PeerURLs[0]))
}

func sharesURL(as, bs []string) bool {
	return slices.ContainsFunc(as, func(a string) bool {
		return slices.ContainsFunc(bs, func(b string) bool { return peerurl.Same(a, b) })
	})
}
