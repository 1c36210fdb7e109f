package clustertest

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

const clientPort = "2379"

// clientURLs returns the client URLs of a server with these peer URLs.
func clientURLs(peerURLs []string) []string {
	var urls []string
	for _, raw := range peerURLs {
		u := raw + "-client" // for a unix socket
		if p, err := peerurl.Parse(raw); err == nil && !p.Unix() {
			u = p.Scheme() + "://" + net.JoinHostPort(p.Host(), clientPort)
		}
		if !slices.Contains(urls, u) {
			urls = append(urls, u)
		}
	}
	return urls
}

func split(urls []string) []string { return strings.Split(strings.Join(urls, ","), ",") }

// hostPortOf returns the host and port of a URL. Results are cached, because every call needs them.
func hostPortOf(raw string) string {
	if address, ok := addresses.Load(raw); ok {
		return address.(string)
	}
	address, err := peerurl.HostPort(strings.TrimSuffix(raw, "/"))
	if err != nil {
		address = raw
	}
	addresses.Store(raw, address)
	return address
}

var addresses sync.Map // cache of hostPortOf, by URL

func hostPorts(urls []string) []string {
	var addrs []string
	for _, u := range urls {
		addrs = append(addrs, hostPortOf(u))
	}
	return addrs
}

// onClientURL returns the server at a client URL. It tries the routes, then the listen addresses,
// then the advertised URLs.
func (c *Cluster) onClientURL(url string) *process {
	addr := hostPortOf(url)
	if id, ok := c.routes[addr]; ok {
		return c.openProc(id)
	}
	if p := c.listening(func(p *process) bool { return slices.Contains(p.host.clientAddrs, addr) }); p != nil {
		return p
	}
	return c.listening(func(p *process) bool { return slices.Contains(hostPorts(c.knob(p.id).clientURLs), addr) })
}

// onPeerURL returns the server that responds at a peer URL.
func (c *Cluster) onPeerURL(url string) *process {
	addr := hostPortOf(url)
	if id, ok := c.routes[addr]; ok {
		return c.openProc(id)
	}
	return c.listening(func(p *process) bool { return slices.Contains(p.host.peerAddrs, addr) })
}

func (c *Cluster) listening(match func(*process) bool) *process {
	for _, h := range c.hosts {
		if h.proc.open() && match(h.proc) {
			return h.proc
		}
	}
	return nil
}

// onMetricsURL returns the server at t's metrics URL. Unless it is routed elsewhere, any such URL leads
// to t's own server.
func (c *Cluster) onMetricsURL(t cluster.Target) *process {
	if id, ok := c.routes[hostPortOf(t.MetricsURL)]; ok {
		return c.openProc(id)
	}
	return c.openProc(t.ID)
}

// openProc returns a member's server if its ports are open, otherwise nil.
func (c *Cluster) openProc(id cluster.ID) *process {
	if p := c.proc(id); p.open() {
		return p
	}
	return nil
}

// refused returns a "connection refused" error for url.
func refused(url string) error {
	return fmt.Errorf("dial tcp %s: connect: %w", hostPortOf(url), syscall.ECONNREFUSED)
}

var (
	errNoURL  = reason.Within(cluster.ErrUnreachable, classify.ErrNoURL)
	errBroken = errors.New("error reading from server: EOF") // the server stopped during the call
)

// endpoints returns the URLs of the targets, in order and without duplicates.
func (c *Cluster) endpoints(targets ...cluster.Target) []string {
	var eps []string
	for _, t := range targets {
		urls := t.Dialled()
		if t.Own() && len(urls) == 0 {
			urls = c.ownEndpoints()
		}
		for _, u := range urls {
			if !slices.Contains(eps, u) {
				eps = append(eps, u)
			}
		}
	}
	return eps
}

// ownEndpoints returns the endpoints of the caller's client.
func (c *Cluster) ownEndpoints() []string {
	if c.own != nil {
		return c.own
	}
	var eps []string
	for _, n := range c.voters() {
		if h := c.hostOf(n.ID); h != nil {
			eps = append(eps, clientURLs(h.urls)...)
		}
	}
	return eps
}

// serves reports whether p's client port currently responds.
func (c *Cluster) serves(p *process) bool {
	return p.serving && p.up() && !c.knob(p.id).silent
}

// first queries all URLs and returns the first success. It fails only after all have failed.
func first[T any](urls []string, request func(url string) (T, error)) (T, error) {
	var zero T
	if len(urls) == 0 {
		return zero, errNoURL
	}
	waiting := false
	var errs []error
	for _, u := range urls {
		v, err := request(u)
		switch {
		case err == nil:
			return v, nil
		case errors.Is(err, errWait):
			waiting = true
		default:
			errs = append(errs, fmt.Errorf("%s: %w", u, err))
		}
	}
	err := errors.Join(errs...)
	switch other, responded := errors.AsType[*otherResponse[T]](err); {
	case waiting:
		return zero, errWait
	case responded:
		return other.answer, nil
	case len(errs) == 1:
		return zero, errs[0]
	}
	return zero, errors.Join(errs...)
}

// preferTarget wraps answer, so that the function first uses another member's response only as a
// fallback.
func preferTarget[T any](at cluster.Target, answer func(*process) (T, error)) func(*process) (T, error) {
	return func(p *process) (T, error) {
		v, err := answer(p)
		if err == nil && !at.Own() && p.id != at.ID {
			err = &otherResponse[T]{v}
		}
		return v, err
	}
}

// otherResponse wraps another member's response in an error, so that the function first tries the
// remaining URLs.
type otherResponse[T any] struct{ answer T }

func (*otherResponse[T]) Error() string { return "another member responded" }

// onClient queries the server behind each client URL, once its port responds.
func onClient[T any](c *Cluster, urls []string, request func(*process) (T, error)) (T, error) {
	return first(urls, func(u string) (T, error) {
		if err := c.grpc(u); err != nil {
			var zero T
			return zero, err
		}
		return onPort(c, u, request)
	})
}

// onPort queries the server behind a client URL, once it responds.
func onPort[T any](c *Cluster, u string, request func(*process) (T, error)) (T, error) {
	var zero T
	p := c.onClientURL(u)
	switch {
	case p == nil || c.knob(p.id).hidden:
		return zero, refused(u)
	case !c.serves(p):
		return zero, errWait
	}
	return request(p)
}
