package manifest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
)

// A takeover is the start of a new server after the removal of a running voter. If it fails, the
// cluster has lost that voter, so its addresses are tried first.
type takeover struct {
	old  cluster.Member
	next hostSettings // the settings of the new server
	// running holds the settings of the old server; zero if this host's file starts another one.
	running hostSettings
	// held lists the addresses of the server in this host's file, which the start releases.
	held []*url.URL
	// child is true if this program runs etcd itself, so both see the same network and files.
	child bool
}

var listenSettings = []string{listenPeer, listenClient, "listen-client-http-urls", "listen-metrics-urls"}

func (h hostSettings) listeners() []*url.URL { return slices.Concat(mapped(listenSettings, h.urls)...) }

// checkTakeover returns the faults with which the server of m would certainly fail after the removal of old.
func (h *hostFile) checkTakeover(ctx context.Context, old, m cluster.Member, next hostSettings) error {
	now, _ := h.content.load() // a new host has no file yet
	t := takeover{old: old, next: next, held: now.listeners(), child: h.program != "" && !mayWrapEtcd(h.program)}
	if peerurl.Overlap(now.own().PeerURLs, old.PeerURLs) {
		t.running = now
	}
	err := t.tryAddresses(ctx, m.PeerURLs)
	if stuck := next.dataDir().checkArchive(); stuck != nil {
		err = errors.Join(err, mismatch{stuck, refusesTakeover}.refusal(ctx))
	}
	if hostfile.UnwrappedStart(ctx) && !h.mayWriteFilesAtStart(next) && t.seesTLSFiles() {
		err = errors.Join(err, next.checkKeys(old.PeerURLs))
	}
	return err
}

func (t takeover) tryAddresses(ctx context.Context, peerURLs []string) error {
	if !t.sharesNetwork(ctx) {
		t.warnOfUnseenNetwork(ctx)
		return nil
	}
	faults := t.tryListeners(ctx)
	for _, peer := range mapped(peerURLs, tcpURL) {
		faults = append(faults, t.tryPeerURL(ctx, peer))
	}
	return errors.Join(faults...)
}

// warnOfUnseenNetwork warns that the addresses are unchecked. On a new host, wrong addresses look the
// same as another network namespace.
func (t takeover) warnOfUnseenNetwork(ctx context.Context) {
	missing := filter(t.next.listeners(), func(u *url.URL) bool { return errors.Is(bindListener(ctx, u), syscall.EADDRNOTAVAIL) })
	if len(missing) == 0 {
		warnf(ctx, "cannot check etcd's addresses before the removal of %s, because this program may be in another network namespace: "+
			"compare them with the host's addresses", t.old)
		return
	}
	warnf(ctx, "this host has none of the listen addresses %s, so etcd will exit after the removal of %s, "+
		"unless this program is in another network namespace and cannot check etcd's addresses. "+
		"Next: compare the listen URLs with the host's addresses", strings.Join(unique(mapped(missing, (*url.URL).Hostname)), ", "), t.old)
}

// sharesNetwork reports whether this program evidently sees the network of etcd. Every namespace has
// the loopback and wildcard addresses, so these count only if the old server occupies them.
func (t takeover) sharesNetwork(ctx context.Context) bool {
	occupied := func(u *url.URL) bool { return errors.Is(bindListener(ctx, u), syscall.EADDRINUSE) }
	ownAddress := func(u *url.URL) bool {
		return net.ParseIP(u.Hostname()).IsGlobalUnicast() && (bindListener(ctx, u) == nil || occupied(u))
	}
	return t.child || slices.ContainsFunc(t.running.urls(listenPeer), occupied) || slices.ContainsFunc(t.next.listeners(), ownAddress)
}

// tryListeners returns the listen URLs that this host lacks, or that another program occupies.
func (t takeover) tryListeners(ctx context.Context) (faults []error) {
	for _, name := range listenSettings {
		for _, u := range t.next.urls(name) {
			err := bindListener(ctx, u)
			if errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EADDRINUSE) && !t.mayBeReleased(name, u) {
				faults = append(faults, fmt.Errorf("%s has %s: %w", name, u.Redacted(), err))
			}
		}
	}
	return faults
}

// mayBeReleased reports whether etcd may be able to listen on the occupied URL u of a setting after the removal.
func (t takeover) mayBeReleased(setting string, u *url.URL) bool {
	known := slices.Concat(t.held, mapped(slices.Concat(t.old.PeerURLs, t.old.ClientURLs), tcpURL))
	unlisted := setting != listenPeer && setting != listenClient // the member list lacks these ports
	return slices.ContainsFunc(known, func(held *url.URL) bool { return held.Port() == u.Port() }) ||
		unlisted && t.running.spec.Name == "" || t.next.spec.get("socket-reuse-port") == "true"
}

// tryPeerURL refuses a peer URL of this host at which neither etcd nor a proxy would listen.
func (t takeover) tryPeerURL(ctx context.Context, peer *url.URL) error {
	if peer.Host == "" || t.next.spec.get(listenPeer) == "" {
		return nil
	}
	if t.next.serves(peer) { // a wildcard listener accepts only the addresses of this host
		isNew := !peerurl.Overlap(t.running.own().PeerURLs, []string{peer.String()})
		if isNew && t.next.listensOnWildcard() && errors.Is(bindListener(ctx, peer), syscall.EADDRNOTAVAIL) {
			warnf(ctx, "unless it is forwarded, nothing would listen at %s, because this host lacks that address", peer.Redacted())
		}
		return nil
	}
	fault := fmt.Errorf("nothing would listen at %s, because %s is %s", peer.Redacted(), listenPeer, t.next.spec.get(listenPeer))
	forwarded := slices.ContainsFunc(t.running.urls(advertisePeer), func(u *url.URL) bool { return !t.running.serves(u) })
	byOldServer := slices.ContainsFunc(t.running.urls(listenPeer), func(u *url.URL) bool { return accepts(u, peer) })
	if err := bind(ctx, peer.Host); !forwarded && (err == nil || byOldServer && errors.Is(err, syscall.EADDRINUSE)) {
		return fault
	}
	warnf(ctx, "unless it is forwarded, %v", fault)
	return nil
}

// serves reports whether a peer listener fits the peer URL. A host name may lead to any address.
func (h hostSettings) serves(peer *url.URL) bool {
	return slices.ContainsFunc(h.urls(listenPeer), func(u *url.URL) bool {
		named := net.ParseIP(peer.Hostname()) == nil || net.ParseIP(u.Hostname()) == nil
		return u.Scheme == peer.Scheme && (accepts(u, peer) || named && u.Port() == peer.Port())
	})
}

func (h hostSettings) listensOnWildcard() bool {
	return slices.ContainsFunc(h.urls(listenPeer), func(u *url.URL) bool { return net.ParseIP(u.Hostname()).IsUnspecified() })
}

// bindListener tries a listen URL without a DNS query. It returns errors.ErrUnsupported for a unix socket or a host name.
func bindListener(ctx context.Context, u *url.URL) error {
	switch host := u.Hostname(); {
	case strings.EqualFold(host, "localhost"):
		return bind(ctx, joinPort("127.0.0.1", u.Port()))
	case net.ParseIP(host) == nil:
		return errors.ErrUnsupported
	}
	return bind(ctx, u.Host)
}

func bind(ctx context.Context, address string) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return listener.Close()
}

// seesTLSFiles reports whether a missing file is also missing for etcd. If this program sees no directory
// of the files that the old server has loaded, it probably runs in a container.
func (t takeover) seesTLSFiles() bool {
	loaded := filter([]string{t.running.spec.PeerTLS.CertFile, t.running.spec.ClientTLS.CertFile}, func(name string) bool { return name != "" })
	return t.child || len(loaded) == 0 || slices.ContainsFunc(loaded, func(name string) bool {
		path, _ := t.running.onHost(name)
		_, err := os.Stat(filepath.Dir(path))
		return err == nil
	})
}

// providesFiles lists the options with which a unit can create files, or show etcd other files than the host's.
var providesFiles = strings.Fields(`ExecStartPre ExecCondition BindPaths BindReadOnlyPaths RootDirectory RootImage
	LoadCredential LoadCredentialEncrypted SetCredential SetCredentialEncrypted ImportCredential`)

// mayWriteFilesAtStart reports whether other code than etcd runs at its start, and may write its TLS files.
func (h *hostFile) mayWriteFilesAtStart(next hostSettings) bool {
	switch unit, isUnit := h.content.(editedUnit); {
	case next.pod != nil:
		return len(items(child(next.pod.root, "spec", "initContainers")))+len(items(child(next.pod.root, "spec", "containers"))) > 1
	case isUnit:
		u, _, err := unit.scan(nil)
		if err != nil {
			return true
		}
		byOption := slices.ContainsFunc(providesFiles, func(name string) bool { return len(u.options[name]) > 0 })
		files := mapped(filter(pathSettings, func(name string) bool { return strings.HasSuffix(name, "-file") }), next.spec.get)
		return byOption || mayWrapEtcd(next.spec.Unit.Program) || u.startsOtherUnit(files)
	}
	return h.program == "" || mayWrapEtcd(h.program)
}

// mayWrapEtcd reports whether program is a script, or has another name than etcd.
func mayWrapEtcd(program string) bool {
	if filepath.Base(program) != "etcd" {
		return true
	}
	path, _ := exec.LookPath(program) // a missing program cannot be opened
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	start, _ := io.ReadAll(io.LimitReader(file, 2))
	return string(start) == "#!"
}
