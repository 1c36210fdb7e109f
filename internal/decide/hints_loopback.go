package decide

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/errtype"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// LoopbackName is a host name of the goal's peer URLs that this host resolves only to loopback addresses, while
// the cluster runs on other hosts. Debian's /etc/hosts maps the host's own name to 127.0.1.1. That is no reason
// to refuse the join, because a server that listens on all addresses responds there too.
type LoopbackName struct {
	Host      string // empty if there is no such name
	Addresses []string
}

// warning returns the finding with its remedy; "" if n is zero.
func (n LoopbackName) warning() string {
	if n.Host == "" {
		return ""
	}
	return fmt.Sprintf("%s resolves only to loopback on this host (%s), so the join can check etcd only if it listens there or on 0.0.0.0: "+
		"map that name to the host's network address in /etc/hosts",
		n.Host, strings.Join(n.Addresses, ", "))
}

// explains reports whether an error text has a failed connection to one of the addresses.
func (n LoopbackName) explains(text string) bool {
	return slices.ContainsFunc(n.Addresses, func(address string) bool {
		return strings.Contains(text, "dial tcp "+net.JoinHostPort(address, ""))
	})
}

// URLsToResolve returns the peer URLs of the other members if Case.LoopbackName is needed; otherwise nil.
func URLsToResolve(c Case) []string {
	own, _ := c.Own()
	hasJoined := own.Voting() && own.Way == cluster.ClientPort && own.ID != c.Old
	if hasJoined || len(c.PeerURLs) == 0 {
		return nil
	}
	return otherPeerURLs(c.Snapshot, own.ID)
}

// WithLoopbackName adds Case.LoopbackName to the reason of act, if a request has failed at its addresses.
func WithLoopbackName(c Case, act Act) Act {
	name := c.LoopbackName
	if name.Host == "" || act.Why == nil || errtype.Has[*cluster.ExitError](act.Why) {
		return act
	}
	own, _ := c.Own()
	clientPortFails := own.Err != nil && name.explains(own.Err.Error())
	stall, stalled := errors.AsType[*cluster.StallError](act.Why)
	switch {
	case stalled:
		act.Why = &cluster.StallError{Progress: name.addTo(stall.Progress)}
	case name.explains(act.Why.Error()), clientPortFails && errors.Is(act.Why, reason.ErrNotLive):
		hint := reason.Hint(act.Why) + "; " + classify.LoopbackNameHint
		act.Why = reason.WithHint(fmt.Errorf("%w; %s", act.Why, name.warning()), hint)
	default:
		return act
	}
	act.Text = act.Why.Error()
	return act
}

// addTo adds the warning to the error in p that it explains.
func (n LoopbackName) addTo(p cluster.Progress) cluster.Progress {
	switch {
	case n.explains(p.PortError):
		p.PortError += "; " + n.warning()
	case n.explains(p.ReadError) && p.ReadAt.IsZero(): // an earlier read shows that the server listened there
		p.ReadError += "; " + n.warning()
	default:
		return p
	}
	findings := carry.Get(p)
	findings.LoopbackName = true
	carry.Set(&p, findings)
	return p
}
