package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Endpoint is what one endpoint of the caller's own client has told.
type Endpoint struct {
	URL    string
	Status Status
	List   List  // as it holds it itself; a learner shows none
	Err    error // it did not answer, and nothing above counts
}

// Endpoints implements [Client].
func (e *EtcdClient) Endpoints(ctx context.Context) ([]Endpoint, error) {
	urls := e.endpoints(Target{})
	told := make([]Endpoint, len(urls))
	var wg sync.WaitGroup
	for i, url := range urls {
		wg.Go(func() { told[i] = e.endpoint(ctx, url) })
	}
	wg.Wait()
	return told, nil
}

func (e *EtcdClient) endpoint(ctx context.Context, url string) Endpoint {
	st, err := e.statusFrom(ctx, url)
	if err != nil {
		return Endpoint{URL: url, Err: err}
	}
	list, err := e.listFrom(ctx, url, false)
	if err != nil && !st.Learner {
		return Endpoint{URL: url, Err: err}
	}
	return Endpoint{URL: url, Status: st, List: list}
}

// standing is why an endpoint is not used; empty: it is in contact with a leader, and
// what it says of the cluster counts.
func (e Endpoint) standing() string {
	self, listed := Member{}, false
	for _, m := range e.List.Members {
		if m.ID == e.Status.ID {
			self, listed = m, true
		}
	}
	switch {
	case e.Status.Learner || self.Learner:
		return "is a learner"
	case !listed:
		return "was removed from the cluster"
	case e.Status.Leader == 0:
		return "has no leader: it is starting or cut off from its peers"
	}
	return ""
}

// String names the endpoint with what it shows.
func (e Endpoint) String() string { return reason.Shown(e.URL) + " shows " + e.shows() }

// shows is the cluster and the list that the endpoint shows.
func (e Endpoint) shows() string {
	return fmt.Sprintf("cluster %s led by %s with %s", e.Status.ClusterID, e.Status.Leader, e.List.String())
}

// oneCluster holds what the endpoints have told to being of one cluster: those that
// answer have one cluster ID, and those in contact with a leader the same leader and
// the same list. Two leaders may be a change under way; if they stay, they are two
// histories of one cluster, as after a reset of one member with --force-new-cluster
// while the others ran on. Who is cut off, learns or was removed has no say, and the list
// of one that has not applied yet what was committed when they first differed has none.
func oneCluster(told []Endpoint, want ID, committed uint64) error {
	var all, counts []Endpoint
	for _, e := range told {
		switch {
		case e.Err != nil:
		case e.standing() == "":
			counts = append(counts, e)
			fallthrough
		default:
			all = append(all, e)
		}
	}
	for _, e := range all {
		if id := e.Status.ClusterID; id != all[0].Status.ClusterID || want != 0 && id != want {
			return &EndpointsError{Endpoints: shownBy(all), Want: want, why: reason.ErrWrongCluster}
		}
	}
	list := ""
	for _, e := range counts {
		late := e.Status.Behind(committed)
		if !late && list == "" {
			list = e.List.String()
		}
		if e.Status.Leader != counts[0].Status.Leader || !late && e.List.String() != list {
			return &EndpointsError{Endpoints: shownBy(counts), why: reason.ErrDiverged}
		}
	}
	return nil
}

// shownBy are endpoints with what they told, as anybody may see it.
func shownBy(told []Endpoint) []Endpoint {
	shown := slices.Clone(told)
	for i, e := range shown {
		members := slices.Clone(e.List.Members)
		for j, m := range members {
			members[j] = m.Shown()
		}
		shown[i].URL, shown[i].List.Members = reason.Shown(e.URL), members
	}
	return shown
}

// EndpointsError says that the caller's endpoints do not show one cluster, and which
// shows what. It is [ErrWrongCluster] where they have several cluster IDs, or another
// than ClientConfig.ClusterID; [ErrDiverged] where they have one, and several leaders or
// lists.
type EndpointsError struct {
	Endpoints []Endpoint
	Want      ID // of ClientConfig.ClusterID; 0: it was not given
	why       error
}

func (e *EndpointsError) Error() string {
	var texts []string
	at := map[string][]string{} // those that show the same are named together
	for _, told := range e.Endpoints {
		at[told.shows()] = append(at[told.shows()], reason.Shown(told.URL))
	}
	for _, told := range e.Endpoints {
		if urls := at[told.shows()]; urls[0] == reason.Shown(told.URL) {
			texts = append(texts, told.shows()+" at "+strings.Join(urls, " and "))
		}
	}
	what := "the endpoints disagree: "
	switch {
	case e.Want != 0:
		what = "expected " + e.Want.String() + ": "
	case e.oneLeader():
		what = ""
	}
	return fmt.Sprintf("%s: %s%s", e.why, what, strings.Join(texts, "; "))
}

// oneLeader tells lists that differ in one history from two histories.
func (e *EndpointsError) oneLeader() bool {
	return errors.Is(e.why, reason.ErrDiverged) && !slices.ContainsFunc(e.Endpoints, func(told Endpoint) bool {
		return told.Status.Leader != e.Endpoints[0].Status.Leader
	})
}

// Is finds the reason.
func (e *EndpointsError) Is(target error) bool { return target == e.why }

// Advice is what a person should do.
func (e *EndpointsError) Advice() string {
	switch {
	case errors.Is(e.why, reason.ErrWrongCluster):
		return "correct the endpoints"
	case e.oneLeader():
		return "" // what the table says
	}
	return whichShallLive
}

const whichShallLive = "choose the cluster to keep, stop the others, and use only its endpoints"

// census asks all endpoints of the caller, in the background, and calls differ where they
// are not of one cluster. The function that it returns waits for what they told, or how
// they differ.
func (l *Looker) census(ctx context.Context, differ func()) func() ([]Endpoint, error) {
	var told []Endpoint
	var err error
	done := make(chan struct{})
	l.wg.Go(func() {
		defer close(done)
		if told, err = l.agree(ctx); err != nil && ctx.Err() == nil {
			differ()
		}
	})
	return func() ([]Endpoint, error) {
		<-done
		return told, err
	}
}

// agree asks until the endpoints agree, or have not for an EndpointTimeout.
func (l *Looker) agree(ctx context.Context) ([]Endpoint, error) {
	var since time.Time  // when they first differed
	var committed uint64 // by then
	for {
		bounded, cancel := context.WithTimeout(ctx, l.Reach.EndpointTimeout)
		told, fault := l.client.Endpoints(bounded)
		cancel()
		if fault != nil || ctx.Err() != nil {
			return nil, ctx.Err() // a client of a host's own need not know any
		}
		err := oneCluster(told, l.Reach.ClusterID, committed)
		switch {
		case err == nil:
			return told, nil
		case errors.Is(err, reason.ErrWrongCluster), !since.IsZero() && time.Since(since) >= l.Reach.EndpointTimeout:
			return nil, err
		case since.IsZero():
			since = time.Now()
			for _, e := range told {
				committed = max(committed, e.Status.Index)
			}
		}
		if !pause(ctx, graceStep) {
			return nil, ctx.Err()
		}
	}
}

const graceStep = 93 * time.Millisecond

// sorted says which endpoints are not used, in words, and which may be: all others,
// those that have not answered too. Nil is all: while none is in contact with a leader,
// the one that will be first is not known.
func sorted(told []Endpoint) (unused, usable []string) {
	counts := false
	for _, e := range told {
		if why := e.standing(); e.Err == nil && why != "" {
			unused = append(unused, fmt.Sprintf("endpoint %s is not used: member %s %s", reason.Shown(e.URL), e.Status.ID, why))
			continue
		}
		if classify.NoClientPort(e.Err) {
			unused = append(unused, fmt.Sprintf("endpoint %s does not respond like an etcd client port: it may be a web server or a peer port, or have the wrong scheme", reason.Shown(e.URL)))
		}
		usable = append(usable, e.URL)
		counts = counts || e.Err == nil
	}
	if !counts {
		usable = nil
	}
	return unused, usable
}

func (e *EtcdClient) configuredEndpoints() []string { return e.endpoints(Target{}) }

// explainOwnEndpoints extends the error of a first read if all endpoints may be the new member's.
func (l *Looker) explainOwnEndpoints(err error) error {
	client, ok := l.client.(interface{ configuredEndpoints() []string })
	if !ok || !classify.Refused(err) {
		return err
	}
	for _, endpoint := range client.configuredEndpoints() {
		if !onHostOf(l.Ours, endpoint) {
			return err
		}
	}
	return fmt.Errorf("%w; every endpoint is on this member's host. Check the port; endpoints are those of the running cluster, not of a new member", err)
}

// onHostOf reports whether an endpoint leads to the local member with these peer URLs.
func onHostOf(peerURLs []string, endpoint string) bool {
	if !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	at, err := peerurl.Parse(endpoint)
	return err == nil && slices.ContainsFunc(peerURLs, func(raw string) bool {
		own, err := peerurl.Parse(raw)
		return err == nil && (at.Host() == "localhost" || at.Loopback() && !own.Loopback() || at.Host() == own.Host())
	})
}

// pause waits, and reports whether ctx still lives.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
