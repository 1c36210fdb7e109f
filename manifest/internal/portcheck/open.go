package portcheck

import (
	"context"
	"errors"
	"io/fs"
	"net/url"
	"slices"

	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
)

// ForceHint names the procedure for a change of the ports that Restart refuses.
const ForceHint = `if the change is intended, follow "Force a change of the ports" in docs/procedures/changes.md`

// A Port is the client port or the peer port of this host's member.
type Port struct {
	TLS
	Kind       openport.Kind
	listeners  []string // without those on localhost
	advertised []string
}

func (s Server) ports() []Port {
	isLocal := func(listener string) bool { return address.IsLocal(listener, s.PeerURLs) }
	listeners := func(urls ...[]*url.URL) (all []string) {
		for _, u := range slices.Concat(urls...) {
			all = append(all, u.Redacted())
		}
		return slices.DeleteFunc(openport.OnNetwork(all), isLocal)
	}
	return []Port{
		{s.ClientTLS, openport.Client, listeners(s.urls(listenClient), s.urls(listenClientHTTP)), s.ClientURLs},
		{s.PeerTLS, openport.Peer, listeners(s.urls(listenPeer)), s.PeerURLs},
	}
}

// A Comparison describes the voters with which a server's ports are compared.
type Comparison struct {
	openport.Voters
	InMemory  bool // the voters are simulated: their client URLs are invented, and must not be dialled
	InRestart bool
}

// CheckOpenPorts finds the listeners that would admit clients that the voters keep out.
func (s Server) CheckOpenPorts(ctx context.Context, voters Comparison) (found error) {
	for _, port := range s.ports() {
		found = finding.All(found, plainListener(ctx, port, voters), s.listenerWithoutCA(ctx, port, voters))
	}
	return finding.Map(finding.CertainIf(!voters.InMemory, found), func(fault error, kind finding.Kind) error {
		if kind == finding.Certain && voters.InRestart {
			return reason.Advise(fault, reason.Hint(fault)+"; "+ForceHint)
		}
		return finding.As(kind, fault)
	})
}

// plainListener finds an http listener of the port that the voters lack.
func plainListener(ctx context.Context, port Port, voters Comparison) error {
	listeners := openport.Plain(port.listeners)
	if len(listeners) == 0 || !voters.RequireTLS(port.Kind) {
		return nil
	}
	if len(openport.Plain(port.advertised)) == 0 {
		return unadvertisedListener(ctx, port.Kind, listeners, voters)
	}
	return reason.Advise(openport.WithoutTLS(listeners[0]), "use https with "+port.Kind.Flags())
}

// unadvertisedListener returns an error unless the voters have each of these http listeners too, as they do behind a proxy.
func unadvertisedListener(ctx context.Context, kind openport.Kind, listeners []string, voters Comparison) (doubts error) {
	for _, listener := range listeners {
		open := reason.Advise(openport.WithoutTLS(listener), "remove that listener, limit it to localhost, or use https with "+kind.Flags())
		if voters.InMemory {
			return open
		}
		switch access, err := voters.AccessLike(ctx, kind, listener); access {
		case openport.Protected:
			return open
		case openport.Unknown:
			doubts = finding.All(doubts, finding.Doubtf("this member listens at %s without TLS; cannot check whether the voters do that too: %w", listener, err))
		}
	}
	return doubts
}

// listenerWithoutCA finds an https listener of the port that requires no certificate, although the voters do.
func (s Server) listenerWithoutCA(ctx context.Context, port Port, voters Comparison) error {
	listeners := openport.Secure(port.listeners)
	if len(listeners) == 0 || !voters.RequireTLS(port.Kind) || !s.admitsAnyClient(port.TLS) || voters.InMemory {
		return nil
	}
	switch access, err := voters.AccessLike(ctx, port.Kind, listeners[0]); access {
	case openport.Protected:
		return reason.Advise(openport.WithoutCertificate(listeners[0]), "set "+port.Kind.Flags())
	case openport.Unknown:
		return finding.Doubtf("this member requires no certificate at %s; cannot check whether the voters require one: %w", listeners[0], err)
	}
	return nil
}

// admitsAnyClient reports whether an https port with these files accepts a client without a certificate.
func (s Server) admitsAnyClient(files TLS) bool {
	if files.CertFile == "" {
		return files.Auto // etcd then ignores its CA file
	}
	_, err := s.readTLSFile(files.CertFile)
	etcdWouldExit := errors.Is(err, fs.ErrNotExist) // CheckTLSFiles reports that
	return !etcdWouldExit && files.TrustedCAFile == "" && !files.ClientCertAuth
}

// OpenedPorts returns the ports of now that require a certificate, and that next opens.
func OpenedPorts(now, next Server) (opened []Port) {
	after := next.ports()
	for i, port := range now.ports() {
		if port.TrustedCAFile != "" && !port.isOpen() && after[i].isOpen() {
			opened = append(opened, port)
		}
	}
	return opened
}

// isOpen reports whether a client without a certificate can connect from another host.
func (p Port) isOpen() bool {
	verifies := p.CertFile != "" && (p.TrustedCAFile != "" || p.ClientCertAuth)
	return len(openport.Plain(p.listeners)) > 0 || len(p.listeners) > 0 && !verifies
}

// ServesOnlyLocalClients reports whether no other host can reach a client listener.
func (s Server) ServesOnlyLocalClients() bool { return len(s.ports()[0].listeners) == 0 }

// OpensClientPort reports whether a client without a certificate can connect from another host.
func (s Server) OpensClientPort() bool { return s.ports()[0].isOpen() }
