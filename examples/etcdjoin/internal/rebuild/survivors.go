package rebuild

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/member"
)

// hashTimeout limits a request for which etcd reads its whole database.
const hashTimeout = 20 * time.Second

// warnOfNewerSurvivors compares the source with each dropped member.
func (r *rebuild) warnOfNewerSurvivors(ctx context.Context, from source) {
	members := r.otherMembers(from)
	own := position{revision: from.Revision}
	if r.hasUnappliedLog(from) {
		own.commit = from.commit
	}
	warnings := make([]string, len(members))
	var requests sync.WaitGroup
	for i, m := range members {
		requests.Go(func() {
			other, err := r.requestPosition(ctx, m)
			warnings[i] = compareSurvivor(m, own, other, err)
		})
	}
	requests.Wait()
	for _, text := range warnings {
		if text != "" {
			r.Note(member.Warned, text)
		}
	}
}

// A position describes how new a member's data is.
type position struct {
	revision int64
	commit   uint64 // raft index; 0 if only the revision can be compared
}

// compareSurvivor returns a warning, or "" if the source has all writes of m. own has a raft index only if
// its revision may still rise. err is the error of the request for other.
func compareSurvivor(m cluster.Member, own, other position, err error) string {
	const compare = "run etcdjoin rebuild there without --yes, and compare the sources"
	switch {
	case err != nil:
		return fmt.Sprintf("cannot compare the data of %s: %s. Next: if that host has data, %s", m.Shown(), reason.Shown(err.Error()), compare)
	case other.revision <= own.revision, other.commit != 0 && other.commit <= own.commit:
		return ""
	case own.commit != 0 && other.commit == 0:
		return fmt.Sprintf("%s may have newer data: revision %d. It cannot be compared before this host's etcd has applied its log. Next: %s",
			m.Shown(), other.revision, compare)
	}
	return fmt.Sprintf("%s has newer data: revision %d, and the source has %d. Next: to keep those writes, rebuild on that host instead",
		m.Shown(), other.revision, own.revision)
}

// requestPosition tries the client port of m, and then its peer port. The client port can need a login, and
// a server opens it only after it has had a quorum.
func (r *rebuild) requestPosition(ctx context.Context, m cluster.Member) (position, error) {
	m.ClientURLs = likelyClientURLs(m, r.server.ClientURLs)
	limited, cancel := context.WithTimeout(ctx, leaderRequestTimeout)
	defer cancel()
	status, err := r.Client.Status(limited, cluster.Target{Member: m})
	if err == nil && status.ID == m.ID && status.Revision > 0 {
		return position{status.Revision, status.Index}, nil
	}
	err = errors.New("it has no peer URL")
	for _, url := range m.PeerURLs {
		var revision int64
		revision, err = requestRevision(ctx, url, r.peerTLS)
		if err == nil {
			return position{revision: revision}, nil
		}
	}
	switch {
	case classify.TimedOut(err), classify.Unreachable(err):
		err = errors.New("its peer port does not respond")
	case classify.PeerRejects(err):
		err = fmt.Errorf("its peer port may need --peer-cacert/--peer-cert/--peer-key: %w", err)
	}
	return position{}, err
}

// requestRevision sends the request of etcd's corruption check, which works without a quorum or a login.
func requestRevision(ctx context.Context, peerURL string, peerTLS *tls.Config) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, hashTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, peerURL+"/members/hashkv", strings.NewReader("{}"))
	if err != nil {
		return 0, err
	}
	dialer := net.Dialer{Timeout: leaderRequestTimeout}
	transport := http.Transport{DialContext: dialer.DialContext, TLSClientConfig: peerTLS, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("its peer port responds with the HTTP status %d", response.StatusCode)
	}
	return parseRevision(response.Body)
}

func parseRevision(body io.Reader) (int64, error) {
	const maxSize = 4 << 10
	var response struct{ Header struct{ Revision int64 } }
	if err := json.NewDecoder(io.LimitReader(body, maxSize)).Decode(&response); err != nil || response.Header.Revision <= 0 {
		return 0, errors.New("the response of its peer port has no revision")
	}
	return response.Header.Revision, nil
}
