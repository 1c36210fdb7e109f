package portcheck

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/probe"
	"github.com/etcdjoin/etcdjoin/version"
)

// A server on a blank log knows no peer. It waits for the leader's request, and replies to the URLs which that request
// advertises. They come from initial-advertise-peer-urls, which "etcdctl member update" does not change. If either
// direction fails, the server never catches up and reports nothing. So this file tries both directions before the start.

const (
	callsWithin     = 3 * time.Second // each member dials a new one every 100 ms
	responsesWithin = 5 * time.Second
	maxPeerText     = 16 << 10 // bytes of a request's header, or of a response
)

// A Newcomer is a listed learner whose server has yet to start.
type Newcomer struct {
	Server    Server
	Limits    PeerLimits
	Release   version.Version
	ClusterID cluster.ID
	Members   []cluster.Member
	Leader    cluster.ID
	Awaited   []cluster.ID // the voters that are expected to call, including the leader
}

// CheckCallers listens at the peer port. It returns nil if the leader calls, and if the new server could reply to each
// caller and would pass etcd's check of the cluster version. The port is free again when it returns.
func (n Newcomer) CheckCallers(ctx context.Context) error {
	serving, dialling, err := n.Server.peerTLS(n.Limits)
	if err != nil {
		return err
	}
	advertised, err := n.awaitCalls(ctx, serving)
	if err != nil {
		return err
	}
	if advertised[n.Leader] == nil {
		return fmt.Errorf("the leader has not called within %s", callsWithin)
	}
	ctx, cancel := context.WithTimeout(ctx, responsesWithin)
	defer cancel()
	transport := &http.Transport{TLSClientConfig: dialling}
	defer transport.CloseIdleConnections()
	return errors.Join(probe.All(slices.Collect(maps.Values(advertised)), func(urls []string) error {
		return n.checkReply(ctx, transport, urls)
	})...)
}

// awaitCalls returns the URLs that each calling member advertises.
func (n Newcomer) awaitCalls(ctx context.Context, serving *tls.Config) (map[cluster.ID][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, callsWithin)
	defer cancel()
	calls := make(chan *http.Request)
	server := callRecorder(ctx, calls)
	defer server.Close() //nolint:errcheck // it only closes connections
	for _, u := range n.Server.urls(listenPeer) {
		listener, err := listenAsPeer(ctx, u, serving)
		if err != nil {
			return nil, err
		}
		defer listener.Close()    //nolint:errcheck // Serve may not have begun
		go server.Serve(listener) //nolint:errcheck // it ends with Close
	}
	advertised := map[cluster.ID][]string{}
	for slices.ContainsFunc(n.Awaited, func(id cluster.ID) bool { return advertised[id] == nil }) {
		select {
		case <-ctx.Done():
			return advertised, nil
		case call := <-calls:
			if err := n.record(ctx, call, advertised); err != nil {
				return nil, err
			}
		}
	}
	return advertised, nil
}

// callRecorder returns a server that passes on each request, and then closes its connection. It must send no response:
// a voter exits on the status 403, and on 410.
func callRecorder(ctx context.Context, calls chan<- *http.Request) *http.Server {
	return &http.Server{
		ReadHeaderTimeout: callsWithin,
		MaxHeaderBytes:    maxPeerText,
		ErrorLog:          log.New(io.Discard, "", 0),
		Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			select {
			case calls <- r.Clone(ctx):
			case <-ctx.Done():
			}
			panic(http.ErrAbortHandler)
		}),
	}
}

func listenAsPeer(ctx context.Context, u *url.URL, serving *tls.Config) (net.Listener, error) {
	if u.Host == "" || u.Scheme == "https" && serving == nil {
		return nil, fmt.Errorf("this program cannot listen like etcd at %q", u.Redacted())
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", u.Host)
	if err != nil || u.Scheme != "https" {
		return listener, err
	}
	return tls.NewListener(listener, serving), nil
}

// record adds a member's call to advertised, and ignores the requests of other programs.
func (n Newcomer) record(ctx context.Context, call *http.Request, advertised map[cluster.ID][]string) error {
	i := slices.IndexFunc(n.Members, func(m cluster.Member) bool { return m.ID.String() == call.Header.Get("X-Server-From") })
	if i < 0 || call.Header.Get("X-Etcd-Cluster-ID") != n.ClusterID.String() {
		return nil
	}
	caller, urls := n.Members[i], strings.Split(call.Header.Get("X-PeerURLs"), ",")
	if slices.ContainsFunc(urls, func(u string) bool { return !peerurl.Overlap(caller.PeerURLs, []string{u}) }) {
		return fmt.Errorf("%s advertises a peer URL that the member list lacks", caller)
	}
	if advertised[caller.ID] == nil && !n.Limits.admitsAddress(ctx, call) {
		return fmt.Errorf("the certificate of %s lacks the address from which it calls", caller)
	}
	advertised[caller.ID] = urls[:min(len(urls), len(caller.PeerURLs))]
	return nil
}

// checkReply returns nil if checkPeer passes at one of the URLs of a caller. etcd also tries them in turn.
func (n Newcomer) checkReply(ctx context.Context, transport http.RoundTripper, urls []string) (err error) {
	for _, u := range urls {
		if err = n.checkPeer(ctx, transport, u); err == nil {
			break
		}
	}
	return err
}

// checkPeer makes the requests with which a server without a log decides whether its release may join.
func (n Newcomer) checkPeer(ctx context.Context, transport http.RoundTripper, peerURL string) error {
	var versions struct{ EtcdCluster version.Version }
	if err := getJSON(ctx, transport, peerURL+"/version", &versions); err != nil {
		return err
	}
	if err := version.Skew(n.Release, []version.Version{versions.EtcdCluster}); err != nil {
		return err
	}
	var downgrades bool
	err := getJSON(ctx, transport, peerURL+"/downgrade/enabled", &downgrades)
	switch {
	case errors.Is(err, errNoSuchPath): // etcd 3.4
		return nil
	case downgrades:
		return errors.New("the cluster is being downgraded")
	}
	return err
}

var errNoSuchPath = errors.New("the server lacks that path")

func getJSON(ctx context.Context, transport http.RoundTripper, rawURL string, result any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, rawURL, nil)
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return json.NewDecoder(io.LimitReader(response.Body, maxPeerText)).Decode(result)
	case http.StatusNotFound:
		return fmt.Errorf("%s: %w", rawURL, errNoSuchPath)
	}
	return fmt.Errorf("%s responds with the status %d", rawURL, response.StatusCode)
}
