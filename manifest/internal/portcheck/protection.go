package portcheck

import (
	"github.com/etcdjoin/etcdjoin/internal/openport"
)

// An exposure says which clients on other hosts a port admits. A greater value admits more.
type exposure int

const (
	closed       exposure = iota // only clients with a certificate, or none
	anyTLSClient                 // all clients, with encryption
	anyClient
)

func (p Port) exposure() exposure {
	switch {
	case len(openport.Plain(p.listeners)) > 0:
		return anyClient
	case p.isOpen():
		return anyTLSClient
	}
	return closed
}

// LostTLSSettings returns the settings that protect a port of now, and that next lacks or leaves without an https listener.
func LostTLSSettings(now, next Server) (names []string) {
	after := next.ports()
	for i, before := range now.ports() {
		port, prefix := after[i], ""
		if port.Kind == openport.Peer {
			prefix = "peer-"
		}
		if port.exposure() <= before.exposure() {
			continue
		}
		onlyPlain := len(openport.Secure(port.listeners)) == 0
		if onlyPlain && (before.CertFile != "" || before.Auto) {
			names = append(names, prefix+"cert-file")
		}
		verifies := !onlyPlain && port.CertFile != "" && port.TrustedCAFile != ""
		if before.exposure() == closed && before.TrustedCAFile != "" && !verifies {
			names = append(names, prefix+"trusted-ca-file")
		}
	}
	return names
}
