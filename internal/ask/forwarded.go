package ask

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
)

// Forwarded returns those of the peer URLs at which a connection arrives at this host, as through NAT. To find out, it
// briefly listens on their ports and on those of the listed URLs, because NAT can change the port. etcd may need these
// ports later, so each URL is tried only once, and only if mayListen is true.
func (a *Cluster) Forwarded(ctx context.Context, urls, listed []string, mayListen bool) (forwarded []string) {
	for _, url := range urls {
		arrives, tried := a.forwarded.Load(url)
		if !tried && mayListen {
			arrives = a.arrivesAt(ctx, url, routablePorts(append([]string{url}, listed...)))
			a.forwarded.Store(url, arrives)
		}
		if arrives == true {
			forwarded = append(forwarded, url)
		}
	}
	return forwarded
}

// arrivesAt reports whether a connection to each address of the URL arrives at one of these ports of this host.
func (a *Cluster) arrivesAt(ctx context.Context, url string, ports []uint16) bool {
	lookup := carry.Get(a.Reach).Lookup
	if lookup == nil { // the client may use another network than this host's
		return false
	}
	ctx, cancel := a.limit(ctx)
	defer cancel()
	hostPort, _ := peerurl.HostPort(url) // the lookup fails for an invalid URL
	host, port, _ := net.SplitHostPort(hostPort)
	addresses, _ := lookup(ctx, host) // returns an IP address without a request
	var local []string
	for _, p := range slices.Compact(slices.Sorted(slices.Values(ports))) {
		local = append(local, ":"+strconv.Itoa(int(p)))
	}
	isElsewhere := func(address string) bool { return !arrives(ctx, net.JoinHostPort(address, port), local) }
	return len(addresses) > 0 && !slices.ContainsFunc(addresses, isElsewhere)
}

// arrives reports whether a connection to target arrives at one of the free local addresses before ctx ends.
// The other members dial those ports too, so only a random token identifies that connection.
func arrives(ctx context.Context, target string, local []string) bool {
	if dropsPackets(ctx, target) { // the wait for it would keep the ports from an etcd that its supervisor starts
		return false
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	token, errArrived := rand.Text(), errors.New("the token has arrived")
	listens := false
	for _, address := range local {
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
		if err != nil { // a port that is in use gives no evidence
			continue
		}
		listens = true
		defer listener.Close()
		running.Go(func() { awaitToken(ctx, listener, token, func() { cancel(errArrived) }) })
	}
	if !listens {
		return false
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	_, _ = io.WriteString(conn, token+"\r\n\r\n") // an HTTP or TLS server rejects this at once
	_, _ = io.Copy(io.Discard, conn)              // ends after the arrival, or when another server closes the connection
	return errors.Is(context.Cause(ctx), errArrived)
}

// dropsPackets reports whether a connection to target is neither accepted nor refused before ctx ends.
func dropsPackets(ctx context.Context, target string) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err == nil {
		conn.Close()
	}
	failure, ok := errors.AsType[net.Error](err)
	return ok && failure.Timeout()
}

// awaitToken calls arrived if a connection to the listener begins with the token, and then closes that connection.
// It returns when the listener is closed and ctx has ended.
func awaitToken(ctx context.Context, listener net.Listener, token string, arrived func()) {
	var reading sync.WaitGroup
	defer reading.Wait()
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		reading.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
			received := make([]byte, len(token))
			if _, err := io.ReadFull(conn, received); err == nil && string(received) == token {
				arrived()
			}
		})
	}
}
