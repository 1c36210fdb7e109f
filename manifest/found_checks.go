package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/ask"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/probe"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/portcheck"
	"github.com/etcdjoin/etcdjoin/member"
)

// minKnownHostTimeout is the minimum timeout for the hosts of Founding.Known.
const minKnownHostTimeout = 5 * time.Second

func (f Founding) checkNoClusterExists(ctx context.Context) error {
	if f.Known == nil {
		return nil
	}
	if err := reason.NotNil("Founding.Known", f.Known); err != nil { // a nil pointer, as from a failed Dial
		return err
	}
	endpoints, err := f.knownEndpoints(ctx, f.knownHostTimeout())
	if err := cmp.Or(respondingCluster(endpoints), uncheckedCluster(endpoints, err)); err != nil {
		return err
	}
	late, err := f.checkNoMemberWaits(ctx, endpoints)
	if err != nil {
		return err
	}
	if late { // the server may be a slow member, or a load balancer that has just started, so only etcd's response refuses
		endpoints, _ = f.knownEndpoints(ctx, f.repeatTimeout(ctx)) // the first call has returned the same endpoints
		if err := respondingCluster(endpoints); err != nil {
			return err
		}
	}
	if undecided := f.knownHosts().Undecided(ctx, endpoints, f.PeerURLs); undecided != "" {
		return finding.All(ctx.Err(), finding.Advise(fmt.Errorf("cannot check whether a cluster exists at %s", undecided),
			"if this host belongs to a cluster there, discard the new cluster and join that one"))
	}
	return ctx.Err()
}

func (f Founding) knownHostTimeout() time.Duration {
	return max(minKnownHostTimeout, f.Known.Reach().EndpointTimeout)
}

// repeatTimeout returns the timeout of a second request. It leaves half of the caller's time to the founder's start.
func (f Founding) repeatTimeout(ctx context.Context) time.Duration {
	return min(f.knownHostTimeout(), pace.HalfTimeLeft(ctx))
}

func (f Founding) knownEndpoints(ctx context.Context, limit time.Duration) ([]cluster.Endpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return f.Known.Endpoints(ctx)
}

// uncheckedCluster returns an error if an endpoint rejects the client, or if err, the error of the whole read, is set.
func uncheckedCluster(endpoints []cluster.Endpoint, err error) error {
	for _, e := range endpoints {
		if classify.Rejects(e.Err) {
			err = fmt.Errorf("%s: %w", peerurl.Redact(e.URL), e.Err)
		}
	}
	if err == nil {
		return nil
	}
	return reason.Advise(fmt.Errorf("cannot check whether a cluster exists: %w. No cluster was founded", err), knownHint(err))
}

// respondingCluster returns ErrClusterExists if etcd responds at an endpoint; otherwise nil.
func respondingCluster(endpoints []cluster.Endpoint) error {
	for _, e := range endpoints {
		switch {
		case e.Err == nil:
			return clusterExists("member %s of cluster %s responds at %s", e.Status.ID, e.Status.ClusterID, peerurl.Redact(e.URL))
		case errors.Is(classify.Reason(e.Err), reason.ErrDenied), classify.TokenOutdated(e.Err): // a new token needs a quorum
			return clusterExists("a server at %s requires a login", peerurl.Redact(e.URL))
		}
	}
	return nil
}

func (f Founding) knownHosts() *ask.Cluster {
	return &ask.Cluster{Client: f.Known, Reach: f.Known.Reach()}
}

// knownHint returns the advice for a server that rejects the client of Founding.Known.
func knownHint(err error) string {
	const correct = "if that server belongs to this host's cluster, call Join instead; correct Founding.Known"
	if advice := classify.Advice(err.Error()); advice != "" {
		return correct + ": " + advice
	}
	return correct
}

func clusterExists(format string, args ...any) error {
	return reason.Advise(fmt.Errorf("%w: %s. No cluster was founded", ErrClusterExists, fmt.Sprintf(format, args...)),
		"if that is the intended cluster, call Join; otherwise correct the endpoints") // Join advises Config.Rejoin if it is needed
}

// checkNoMemberWaits finds a member that has started without a quorum. Its client port accepts
// connections and responds to nothing, but its peer port responds. late is true if an endpoint has timed
// out before, but now accepts a connection.
func (f Founding) checkNoMemberWaits(ctx context.Context, endpoints []cluster.Endpoint) (late bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, max(2*time.Second, f.Known.Reach().EndpointTimeout))
	defer cancel()
	found := make([]error, len(endpoints))
	isLate := make([]bool, len(endpoints))
	var wg sync.WaitGroup
	for i, e := range endpoints {
		if !classify.Refused(e.Err) {
			wg.Go(func() {
				connected, err := f.checkSilentEndpoint(ctx, e.URL)
				found[i], isLate[i] = err, connected && classify.IsDeadline(e.Err)
			})
		}
	}
	wg.Wait()
	return slices.Contains(isLate, true), cmp.Or(found...)
}

// checkSilentEndpoint sends requests to the endpoint and to the founder's peer ports on its host.
// The other hosts' peer URLs are unknown, so a connection that stays open also counts as a member.
func (f Founding) checkSilentEndpoint(ctx context.Context, endpoint string) (connected bool, err error) {
	if !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	at := address.TCP(endpoint)
	if at.Host == "" {
		return false, nil
	}
	var peer string
	var wg sync.WaitGroup
	wg.Go(func() { peer = f.knownHosts().EtcdBeside(ctx, endpoint, f.PeerURLs) })
	traced, accepted := probe.TraceConnection(ctx)
	_, err = f.Known.Who(traced, "http://"+at.Host, 0, 1)
	connected = accepted()
	hangs := err != nil && ctx.Err() != nil && connected
	hidden := connected && classify.Proxied(endpoint) && f.respondsWithoutProxy(ctx, endpoint)
	wg.Wait()
	switch {
	case hidden:
		return connected, reason.Advise(fmt.Errorf("%w: a server responds at %s, but not through the proxy of HTTPS_PROXY. No cluster was founded", ErrClusterExists, at.Host),
			"add the hosts of all members to NO_PROXY, and call Join")
	case peer != "":
		return connected, clusterExists("an etcd server responds at %s, probably without a quorum", peer)
	case hangs:
		return connected, clusterExists("%s accepts connections and does not respond, like a member without a quorum", at.Host)
	}
	return connected, nil
}

// respondsWithoutProxy reports whether etcd responds to an HTTP request, which bypasses the proxy of gRPC.
func (f Founding) respondsWithoutProxy(ctx context.Context, endpoint string) bool {
	answer, err := f.Known.Who(ctx, endpoint, 0, 1)
	return err == nil && answer.Identity != cluster.NoEtcd || classify.ClientCertRejected(err)
}

// caller describes the client in Known.
func (f Founding) caller() *portcheck.Founder {
	if f.Known == nil || reason.NotNil("Founding.Known", f.Known) != nil { // a founding refuses a nil pointer
		return new(portcheck.Founder)
	}
	network := carry.Get(f.Known.Reach())
	caller := &portcheck.Founder{HasCertificate: network.HasCertificate, HasPassword: network.HasPassword}
	if network.Endpoints != nil {
		caller.Endpoints = network.Endpoints()
	}
	return caller
}

// checkAcceptsFounder returns an error if TLS fails between Known and the founder, at a client URL that is one of its endpoints.
// It skips a client without a certificate, which may serve only to find an existing cluster.
func (f Founding) checkAcceptsFounder(ctx context.Context, id cluster.ID, clientURLs []string) error {
	caller := f.caller()
	own := filter(openport.Secure(caller.Endpoints), func(endpoint string) bool { return peerurl.Overlap(clientURLs, []string{endpoint}) })
	if len(own) == 0 || !caller.HasCertificate {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, f.knownHostTimeout())
	defer cancel()
	_, err := f.Known.Status(ctx, cluster.Target{ID: id, ClientURLs: own[:1]})
	if err == nil || !errors.Is(classify.Reason(err), reason.ErrTLS) { // no other error is evidence against the settings
		return nil
	}
	return reason.Advise(fmt.Errorf("member %s runs, but the client in Founding.Known cannot connect to it: %w", id, classify.WithReason(err)),
		"correct the certificates of etcd or of that client, and call again")
}

// checkFounderData returns an error if etcd must not be started on the first member's existing data.
func checkFounderData(ctx context.Context, config member.Config, start member.StartSpec) error {
	if err := cmp.Or(checkRestoredDatabase(ctx, config.DataDir), checkRelease(ctx, config, start)); err != nil {
		return reason.Advise(fmt.Errorf("%w. etcd was not started", err), reason.Hint(err))
	}
	return nil
}

// checkRestoredDatabase returns an error if dir has lost a restored database. A restore with the founder's token keeps its IDs.
func checkRestoredDatabase(ctx context.Context, dir member.DataDir) error {
	if dir == nil {
		return nil
	}
	data, _ := dir.Inspect(ctx) // unreadable data shows no loss
	return hostfile.CheckRestoredDatabase(data)
}

// checkRelease returns an error if config.ServerVersion cannot read the first member's existing data.
func checkRelease(ctx context.Context, config member.Config, start member.StartSpec) error {
	dir, ok := dataDirAs[cluster.FormatReader](ctx, config.DataDir)
	if !ok || config.ServerVersion.IsZero() {
		return nil
	}
	format, _ := dir.Format(ctx) // an unreadable format is accepted; etcd then reports any problem
	goal := decide.Goal{Policy: decide.Policy{ServerVersion: config.ServerVersion, AcceptHazards: config.AcceptHazards}}
	return decide.CheckFormat(decide.Case{Goal: goal}, memberOf(start), format)
}
