package portcheck

import (
	"fmt"
	"slices"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
)

// CheckFounder returns an error if a new cluster would admit any client, although its settings or its caller expect TLS
// or a certificate. A founder has no voters to compare with. A nil caller means another member, for which such settings
// can be a step of the move to TLS.
func (s Server) CheckFounder(caller *hostfile.Founder) error {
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
	// A certificate that one port requires may serve only that port, as if clients use passwords.
	verifies := slices.ContainsFunc(ports, func(p Port) bool { return p.TrustedCAFile != "" || p.ClientCertAuth })
	for _, endpoint := range openport.Secure(caller.Endpoints) {
		serves := func(scheme string) bool {
			return peerurl.Overlap(s.ClientURLs, []string{scheme + address.TCP(endpoint).Host})
		}
		switch servesTLS := serves("https://"); {
		case !servesTLS && serves("http://"):
			return reason.Advise(fmt.Errorf("the endpoint %s expects TLS, but etcd would admit any client there without TLS", peerurl.Redact(endpoint)),
				"use https with "+openport.Client.Flags()+"; for a cluster without TLS, use http endpoints")
		case servesTLS && caller.HasCertificate && !verifies && len(openport.Secure(ports[0].listeners)) > 0:
			return reason.Advise(fmt.Errorf("this host presents a certificate at %s, but etcd would admit any client there without one", peerurl.Redact(endpoint)),
				"set trusted-ca-file and peer-trusted-ca-file; to admit any client, connect without a certificate")
		}
	}
	return nil
}
