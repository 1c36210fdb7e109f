package classify

import (
	"errors"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Because is a fatal answer with its reason, and with the hint that fits its cause.
func Because(err error) error {
	return Advised(reason.Because(Reason(err), err))
}

// Advised gives an error the hint that fits its cause, where its words tell.
func Advised(err error) error {
	if hint := Advice(err.Error()); hint != "" {
		return reason.Advise(err, hint)
	}
	return err
}

// knobs are where our own side of TLS is set.
const knobs = " (in the client, or ClientConfig.PeerTLS)"

// causes are what servers, TLS libraries and gRPC say, and what a person should do about it.
var causes = []struct{ words, hint string }{
	{"expired or is not yet valid", "check the dates of the server's certificate and both clocks"},
	{"certificate is valid for", "issue the certificate for this address, or use an address that it lists"},
	{"doesn't contain any IP SANs", "add the IP address to the certificate, or use its host name"},
	{"unknown authority", "set the server's CA" + knobs},
	{"unknown certificate authority", "use a certificate from a CA that the server trusts" + knobs},
	{"tls: expired certificate", "renew the client certificate, or correct the clocks" + knobs},
	{"certificate required", "configure a client certificate" + knobs},
	{"bad certificate", "check the client certificate's CA, dates and key usage" + knobs},
	{"rpc not supported for learner", "use the endpoints of voters"},
	{text(rpctypes.ErrMemberNotEnoughStarted), "start or remove the members that have never run"},
	{text(rpctypes.ErrUserEmpty), "set the client's user name and password"},
	{text(rpctypes.ErrUserNotFound), "check the client's user name"},
	{text(rpctypes.ErrAuthFailed), "check the client's user name and password"},
	{text(rpctypes.ErrAuthNotEnabled), "unset the client's user name, because auth is off"},
	{"first record does not look like a TLS handshake", "use an http URL: the server does not use TLS"},
	{"server gave HTTP response to HTTPS client", "use an http URL: the server does not use TLS"},
	{ErrSpeaksTLS.Error(), "use an https URL and configure the client's TLS"},
	{ErrSpeaksPlain.Error(), "use an http URL"},
	{"no such host", "fix DNS on this host, or use IP addresses"},
	{"network is unreachable", noRoute},
	{"cannot assign requested address", noRoute},
	{"no route to host", noRoute},
	{"frame too large", "use port 2379, not 2380: this is a peer or web port"},
}

const noRoute = "check this host's routes, and its IPv6 support for an IPv6 address"

// Advice is that hint; empty: the words tell nothing.
func Advice(text string) string {
	for _, c := range causes {
		if strings.Contains(text, c.words) {
			return c.hint
		}
	}
	return ""
}

// Unseen is the error of a look that has failed, with its reason and the hint that fits, and
// whether no further look can help.
func Unseen(err error) (told error, final bool) {
	switch {
	case errors.Is(err, reason.ErrWrongCluster), errors.Is(err, reason.ErrDiverged), errors.Is(err, reason.ErrHook):
		return err, true
	case Of(err) == Fatal:
		return Because(err), true
	}
	return Advised(Unread(err)), false
}

// Unread is the error of a list that cannot be had, with its reason: nobody answers, or
// whoever does has not told it.
func Unread(err error) error {
	switch {
	case errors.Is(err, reason.ErrUnreachable), errors.Is(err, reason.ErrNoList):
		return err
	case answered(err):
		return reason.Because(reason.ErrNoList, err)
	}
	return reason.Because(reason.ErrUnreachable, err)
}

// answered reports whether there are words of an etcd server in err.
func answered(err error) bool {
	found := false
	walk(err, func(e error) {
		_, known := classes[text(e)]
		found = found || known
	})
	return found
}

// misdirected finds an endpoint that is no client port of etcd: gRPC flattens what it
// met there into text.
func misdirected(err error) bool {
	if err == nil {
		return false
	}
	text := err.Error()
	return errors.Is(err, ErrSpeaksTLS) || errors.Is(err, ErrSpeaksPlain) || strings.Contains(text, "frame too large") || strings.Contains(text, "first record does not look like a TLS handshake")
}

// An endpoint given with http where a server speaks TLS, and the other way round.
var (
	ErrSpeaksTLS   = errors.New("the server uses TLS")
	ErrSpeaksPlain = errors.New("the server uses plain HTTP")
)

// NoHandshake finds a connection that ended in the middle of a handshake.
func NoHandshake(err error) bool {
	return err != nil && strings.Contains(err.Error(), "authentication handshake failed: EOF")
}

// NoPreface finds a connection that ended before the server has said anything, as gRPC
// words it: while it waited for that, or was writing still.
func NoPreface(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "error reading server preface") || strings.Contains(err.Error(), "write: broken pipe"))
}
