package cluster

import (
	"maps"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster/internal/transport"
)

// rejections holds the URLs at which a connection with PeerTLS was rejected. Each further attempt would cost up to
// three round trips, which count against the time limit of the promotion check.
//
// An entry is renewed whenever the alternative to its URL works. Otherwise it expires, so that a new
// certificate takes effect.
type rejections struct {
	mu      sync.Mutex
	expires map[string]time.Time
}

// record adds or renews the URLs.
func (r *rejections) record(urls ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.expires == nil {
		r.expires = map[string]time.Time{}
	}
	now := time.Now()
	maps.DeleteFunc(r.expires, func(_ string, at time.Time) bool { return now.After(at) })
	for _, url := range urls {
		r.expires[url] = now.Add(transport.IdleConnTimeout)
	}
}

// has reports whether there is at least one URL, and each has a valid entry.
func (r *rejections) has(urls ...string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, url := range urls {
		if time.Now().After(r.expires[url]) {
			return false
		}
	}
	return len(urls) > 0
}
