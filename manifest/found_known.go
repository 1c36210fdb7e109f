package manifest

import (
	"context"
	"fmt"
	"net"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
)

// minKnownHostTimeout is the minimum timeout for the hosts of Founding.Known.
const minKnownHostTimeout = 5 * time.Second

func (f Founding) checkNoClusterExists(ctx context.Context) error {
	if f.Known == nil {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, max(minKnownHostTimeout, f.Known.Reach().EndpointTimeout))
	defer cancel()
	endpoints, err := f.Known.Endpoints(bounded)
	for _, e := range endpoints {
		switch {
		case e.Err == nil:
			return clusterExists("member %s of cluster %s responds at %s", e.Status.ID, e.Status.ClusterID, peerurl.Redact(e.URL))
		case classify.Of(e.Err) == classify.Fatal: // such as a rejected certificate or password
			err = fmt.Errorf("%s: %w", peerurl.Redact(e.URL), e.Err)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot check whether a cluster exists: %w. No cluster was founded. Next: correct Founding.Known", err)
	}
	if err := f.checkNoMemberWaits(ctx, endpoints); err != nil {
		return err
	}
	return ctx.Err()
}

func clusterExists(format string, args ...any) error {
	return fmt.Errorf("%w: %s. No cluster was founded. Next: call Join, with Config.Rejoin if this host was a member", ErrClusterExists, fmt.Sprintf(format, args...))
}

// checkNoMemberWaits finds a member that has started without a quorum. Its client port accepts
// connections and responds to nothing, but its peer port responds.
func (f Founding) checkNoMemberWaits(ctx context.Context, endpoints []cluster.Endpoint) error {
	ctx, cancel := context.WithTimeout(ctx, max(2*time.Second, f.Known.Reach().EndpointTimeout))
	defer cancel()
	found := make([]error, len(endpoints))
	var wg sync.WaitGroup
	for i, e := range endpoints {
		if !classify.Refused(e.Err) {
			wg.Go(func() { found[i] = f.checkSilentEndpoint(ctx, e.URL) })
		}
	}
	wg.Wait()
	return firstFailure(found)
}

// checkSilentEndpoint sends requests to the endpoint and to the founder's peer ports on its host.
// The other hosts' peer URLs are unknown, so a connection that stays open also counts as a member.
func (f Founding) checkSilentEndpoint(ctx context.Context, endpoint string) error {
	if !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	at := tcpURL(endpoint)
	if at.Host == "" {
		return nil
	}
	found := make([]error, len(f.PeerURLs))
	var wg sync.WaitGroup
	for i, own := range mapped(f.PeerURLs, tcpURL) {
		wg.Go(func() {
			peer := own.Scheme + "://" + net.JoinHostPort(at.Hostname(), own.Port())
			if replies, _ := f.Known.Ask(ctx, peer); slices.ContainsFunc(replies, cluster.Reply.Etcd) {
				found[i] = clusterExists("an etcd server responds at %s, probably without a quorum", peer)
			}
		})
	}
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	_, err := f.Known.Who(httptrace.WithClientTrace(ctx, trace), "http://"+at.Host, 0, 1)
	hangs := err != nil && ctx.Err() != nil && connected.Load()
	wg.Wait()
	if err := firstFailure(found); err != nil {
		return err
	}
	if hangs {
		return clusterExists("%s accepts connections and does not respond, like a member without a quorum", at.Host)
	}
	return nil
}

// firstFailure returns the first error among the results of parallel checks; nil if all have passed.
func firstFailure(results []error) error {
	for _, err := range results {
		if err != nil {
			return err
		}
	}
	return nil
}
