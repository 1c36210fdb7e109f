package decide

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// A Port is the target of a check's request.
type Port struct {
	Member cluster.ID // 0 for the peer URL of the member to add
	Kind   PortKind
}

// PortKind distinguishes the paths to a member that a firewall or proxy can block separately. Memory stores it.
type PortKind string

// The kinds of port.
const (
	ClientPort  PortKind = "client"  // gRPC on the client port
	HTTPPort    PortKind = "http"    // HTTP on the client port, which has the metrics
	MetricsPort PortKind = "metrics" // Config.MetricsURL
	PeerPort    PortKind = "peer"
)

func (p Port) String() string {
	switch {
	case p.Member == 0:
		return "the new peer URL"
	case p.Kind == HTTPPort:
		return fmt.Sprintf("the HTTP service on the client port of member %s", p.Member)
	}
	return fmt.Sprintf("the %s port of member %s", p.Kind, p.Member)
}

// SilentPorts holds the ports that have not responded to a request. The value is true if the silence has lasted for
// PortDelay, so that the port counts as closed to this host.
type SilentPorts map[Port]bool

// noResponse begins Wait.Kind for a NoResponseError. Each silent port follows after a space, as "ID/kind/state".
const noResponse = "no-response"

// WaitKind returns the text in Wait.Kind that passes the ports to the next Step.
func (s SilentPorts) WaitKind() string {
	var words []string
	for p, closed := range s {
		state := "silent"
		if closed {
			state = "closed"
		}
		words = append(words, fmt.Sprintf(" %s/%s/%s", p.Member, p.Kind, state))
	}
	slices.Sort(words)
	return noResponse + strings.Join(words, "")
}

// SilentPortsOf is the inverse of SilentPorts.WaitKind. The result is empty for any other wait.
func SilentPortsOf(waitKind string) SilentPorts {
	ports := SilentPorts{}
	words, found := strings.CutPrefix(waitKind, noResponse)
	if !found {
		return ports
	}
	for word := range strings.FieldsSeq(words) {
		var id cluster.ID
		if parts := strings.Split(word, "/"); len(parts) == 3 && id.UnmarshalText([]byte(parts[0])) == nil {
			ports[Port{id, PortKind(parts[1])}] = parts[2] == "closed"
		}
	}
	return ports
}

// NoResponseError is the reason for a wait because the caller's deadline has ended a check.
type NoResponseError struct {
	Port     Port          // the port that the check has waited for
	Silent   SilentPorts   // all ports whose silence the next Step continues to measure
	StepTime time.Duration // the time until the deadline at the beginning of the Step; 0 for other calls
}

func (e *NoResponseError) Error() string {
	if e.StepTime == 0 {
		return fmt.Sprintf("a check before the change needs %s, which has not responded before the deadline", e.Port)
	}
	return fmt.Sprintf("a check before the change needs %s, which has not responded within the Step's deadline of %s",
		e.Port, e.StepTime.Round(10*time.Millisecond))
}

func (e *NoResponseError) Unwrap() error { return reason.ErrNotDone }

// WithHint returns e with the next step for the caller.
func (e *NoResponseError) WithHint() error {
	if e.StepTime == 0 {
		return reason.WithHint(e, "retry with more time, or let this host reach that port")
	}
	return reason.WithHint(e, "give each Step a deadline of 30 s and the last Memory, or let this host reach that port")
}

// AwaitResponses returns act, unless it is a change and one of its checks is unfinished. missing is nil if all have finished.
func AwaitResponses(act Act, missing *NoResponseError) Act {
	if missing == nil || !act.Writes() {
		return act
	}
	// Otherwise a short deadline would switch that check off.
	return rule("a check has got no response in time", WaitFor(act.Member, missing.WithHint()))
}

// ClosedPortWarning returns the warning for a port that counts as closed to this host.
func ClosedPortWarning(p Port) string {
	return fmt.Sprintf("cannot make the checks that need %s: it has not responded to this host for %s", p, PortDelay)
}
