package portcheck

import (
	"fmt"

	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
)

// Founder describes the client with which a program expects to reach its new cluster. It is zero if there is none.
type Founder struct {
	Endpoints      []string
	HasCertificate bool // the client presents a certificate
	HasPassword    bool
}

// CheckFounder returns an error if a new cluster would admit any client, although its settings or its caller expect TLS
// or a certificate. A founder has no voters to compare with. A nil caller means another member, for which such settings
// can be a step of the move to TLS.
func (s Server) CheckFounder(caller *Founder) error {
	if caller == nil {
		return nil
	}
	ports := s.ports()
	for _, port := range ports {
		plain := openport.Plain(port.listeners)
		if port.TrustedCAFile != "" && len(plain) > 0 && len(plain) == len(port.listeners) {
			return reason.Advise(fmt.Errorf("any client could connect at %s without TLS, although etcd has a CA for that port", reason.Shown(plain[0])),
				"use https in the URLs of that port; for a port without TLS, omit "+port.Kind.Flags())
		}
	}
	for _, endpoint := range openport.Secure(caller.Endpoints) {
		serves := func(scheme string) bool {
			return peerurl.Overlap(s.ClientURLs, []string{scheme + address.TCP(endpoint).Host})
		}
		switch servesTLS := serves("https://"); {
		case !servesTLS && serves("http://"):
			return reason.Advise(fmt.Errorf("the endpoint %s expects TLS, but etcd would admit any client there without TLS", peerurl.Redact(endpoint)),
				"use https with "+openport.Client.Flags()+"; for a cluster without TLS, use http endpoints")
		case servesTLS && caller.HasCertificate:
			if err := checkRequireCertificate(ports, caller.HasPassword); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkRequireCertificate returns an error if an https port has no CA. A password can replace the certificate at the
// client port, and auto-tls chooses a peer port without one.
func checkRequireCertificate(ports []Port, hasPassword bool) error {
	for _, port := range ports {
		intended := port.Kind == openport.Client && hasPassword || port.Kind == openport.Peer && port.CertFile == ""
		secure := openport.Secure(port.listeners)
		if len(secure) > 0 && port.TrustedCAFile == "" && !port.ClientCertAuth && !intended {
			alternative := "connect to the client port without a certificate"
			if port.Kind == openport.Peer { // the client port may require one
				alternative = "use peer-auto-tls instead of those files"
			}
			return reason.Advise(fmt.Errorf("this host presents a certificate, but etcd would admit any client at %s without one", reason.Shown(secure[0])),
				"set "+port.Kind.Flags()+"; to admit any client, "+alternative)
		}
	}
	return nil
}
