package cluster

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
	"time"

	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// newHTTP returns a client that contacts only the server in the URL. It ignores redirects and the
// proxy settings of the environment.
func newHTTP(cfg ClientConfig, tlsConfig *tls.Config) *http.Client {
	transport := cfg.Transport
	if transport == nil {
		dial := cfg.Dialer
		if dial == nil {
			dial = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
		}
		transport = &http.Transport{
			TLSClientConfig:     tlsConfig,
			DialContext:         dial,
			TLSHandshakeTimeout: 5 * time.Second,
			IdleConnTimeout:     idleConnTimeout,
		}
	}
	return &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// errNoPath reports that the server does not serve the requested path.
var errNoPath = errors.New("the server does not know this path")

// Read implements [Client]. It prefers /downgrade/enabled on the peer port, which makes a linearizable
// read before it responds. Since 3.5 that also works on a learner, and before the client port responds.
// It falls back to /health on the metrics or client URL if the peer port passes the identity check but
// lacks /downgrade/enabled, as on etcd 3.4, and in the cases described at [PeerAccess].
func (e *EtcdClient) Read(ctx context.Context, through Target) (ReadAnswer, error) {
	if !e.cfg.SkipPeer {
		answer, err := firstSuccess(ctx, through.PeerURLs, func(ctx context.Context, url string) (ReadAnswer, error) {
			return e.readPeer(ctx, url, through)
		})
		if err != nil && !e.mayBypassPeer(err) || answer.Way != "" {
			return answer, err
		}
	}
	way, urls := "client", e.httpEndpoints(through)
	if through.MetricsURL != "" {
		way, urls = "metrics", []string{through.MetricsURL}
	}
	return firstSuccess(ctx, urls, func(ctx context.Context, url string) (ReadAnswer, error) {
		return e.readHealth(ctx, way, url, through)
	})
}

// fromPeer requests path from the member's peer port and verifies the server's identity.
func (e *EtcdClient) fromPeer(ctx context.Context, url string, t Target, path string) (httpResponse, Answer, error) {
	l := e.peerPool.take(url)
	defer e.peerPool.putBack(l)
	return l.getVerified(ctx, t, path, func(ctx context.Context) (Answer, error) { return l.checkPeerID(ctx, t.ClusterID, t.ID) })
}

// readPeer returns an empty Way if the member's peer port offers no linearizable read.
func (e *EtcdClient) readPeer(ctx context.Context, url string, t Target) (ReadAnswer, error) {
	x, identity, err := e.fromPeer(ctx, url, t, "/downgrade/enabled")
	switch {
	case err != nil:
		return ReadAnswer{}, err
	case x.Status == http.StatusNotFound:
		return ReadAnswer{}, nil // the member's other peer URLs lack this path too
	case x.Status != http.StatusOK:
		return ReadAnswer{}, &Unready{Status: x.Status, Text: x.body}
	}
	answer := ReadAnswer{Way: "peer", URL: url, Conn: x.conn, Version: identity.Version, Downgrading: strings.TrimSpace(x.body) == "true"}
	err = answer.ClusterID.UnmarshalText([]byte(x.ClusterID))
	return answer, err
}

const healthPath = "/health?exclude=NOSPACE"

// readHealth requests the linearizable /health. It excludes NOSPACE, because a member with that
// alarm can still vote. Servers before 3.4.16 ignore the parameter.
func (e *EtcdClient) readHealth(ctx context.Context, way, url string, t Target) (ReadAnswer, error) {
	l := e.plainPool.take(url)
	defer e.plainPool.putBack(l)
	x, _, err := l.getVerified(ctx, t, healthPath, func(ctx context.Context) (Answer, error) { return l.checkMetricsID(ctx, t.ID) })
	switch {
	case err != nil:
		return ReadAnswer{}, err
	case x.Status == http.StatusNotFound:
		return ReadAnswer{}, fmt.Errorf("%s/health: %w", url, errNoPath)
	}
	var health struct{ Health string }
	if x.Status != http.StatusOK || json.Unmarshal([]byte(x.body), &health) != nil || health.Health != "true" {
		return ReadAnswer{}, &Unready{Status: x.Status, Text: x.body}
	}
	return ReadAnswer{Way: way, URL: url, Conn: x.conn}, nil
}

// PeerMembers implements [Client].
func (e *EtcdClient) PeerMembers(ctx context.Context, at Target) (List, error) {
	if e.cfg.SkipPeer {
		return List{}, ErrNotOffered
	}
	return firstSuccess(ctx, at.PeerURLs, func(ctx context.Context, peerURL string) (List, error) {
		x, _, err := e.fromPeer(ctx, peerURL, at, "/members")
		switch {
		case err != nil:
			return List{}, err
		case x.Status != http.StatusOK:
			return List{}, &Unready{Status: x.Status, Text: x.body}
		}
		var members []struct {
			ID         uint64   `json:"id"`
			Name       string   `json:"name"`
			PeerURLs   []string `json:"peerURLs"`
			ClientURLs []string `json:"clientURLs"`
			IsLearner  bool     `json:"isLearner"`
		}
		if err := json.Unmarshal([]byte(x.body), &members); err != nil {
			return List{}, fmt.Errorf("%s/members: %w", peerURL, err)
		}
		l := List{By: at.ID}
		for _, m := range members {
			l.Members = append(l.Members, Member{ID: ID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, Learner: m.IsLearner})
		}
		err = l.ClusterID.UnmarshalText([]byte(x.ClusterID))
		return l, err
	})
}

const maxBodySize = 8 << 20

func get(ctx context.Context, c *http.Client, base, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(base, "/")+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := c.Do(req)
	if err != nil {
		return nil, classify.Normalise(ctx, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBodySize))
	switch {
	case err != nil:
		return nil, classify.Normalise(ctx, err)
	case resp.StatusCode == http.StatusNotFound:
		return nil, fmt.Errorf("%s: %w", path, errNoPath)
	case resp.StatusCode != http.StatusOK:
		return nil, &Unready{Status: resp.StatusCode, Text: string(body)}
	}
	return body, nil
}
