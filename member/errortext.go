package member

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Error returns one line: the problem, the state of the cluster, and "Next:" with the hint.
func (e *JoinError) Error() string {
	text := strings.TrimPrefix(fmt.Sprint(e.Err), "etcdjoin: ")
	if e.Last != nil && !e.lastRepeatsCause() {
		text += "; last error: " + e.Last.Error()
	}
	if warnings := shortenWarnings(e.warningsToRepeat()); len(warnings) > 0 && e.warningsRelevant() {
		text += "; earlier warning: " + strings.Join(warnings, "; ")
	}
	text += ". " + e.clusterState(text)
	if e.Hint != "" {
		text += ". Next: " + e.Hint
	}
	return reason.Shown("etcdjoin: "+e.call()+": ") + e.withoutRepeats(reason.Shown(text))
}

// lastRepeatsCause reports whether the text of Err already covers Last.
func (e *JoinError) lastRepeatsCause() bool {
	return errors.Is(e.Err, e.Last) || errors.Is(e.Err, reason.ErrSlotTaken) && strings.Contains(e.Last.Error(), rpctypes.ErrTooManyLearners.Error())
}

// call describes the failed call: its verb and its member.
func (e *JoinError) call() string {
	text := string(e.Verb)
	switch {
	case e.PeerURL != "":
		text += " " + e.PeerURL
	case e.MemberID != 0:
		text += " member " + e.MemberID.String()
	}
	if e.Name != "" {
		text += " (" + e.Name + ")"
	}
	if e.Old != 0 {
		text += " for member " + e.Old.String()
	}
	return text
}

// clusterState describes what the call has left behind. It omits the member's ID if the problem
// names that member and no other.
func (e *JoinError) clusterState(problem string) string {
	id, named := e.MemberID.String(), memberIDText.FindAllStringSubmatch(problem, -1)
	known := len(named) == 1 && named[0][1] == id
	switch subject := memberText.FindStringSubmatch(e.Undone); {
	case known && subject != nil && strings.HasPrefix(e.Undone, subject[0]) && named[0][0] == subject[1]:
		return "It" + strings.TrimPrefix(e.Undone, subject[0])
	case known && strings.HasPrefix(e.Undone, "learner "+id+" holds"):
		return "The learner" + strings.TrimPrefix(e.Undone, "learner "+id)
	case e.Undone != "":
		sentence := []rune(e.Undone)
		sentence[0] = unicode.ToUpper(sentence[0])
		return string(sentence)
	case !e.Changed:
		return "Cluster not changed"
	case e.Verb == VerbRemove && e.Step == StepRemove:
		return "The removal may have taken effect"
	case e.Step == StepServe && errors.Is(e.Err, reason.ErrNotLive), e.Step == StepServe && errors.As(e.Err, new(*cluster.StallError)):
		return "The member is a voter"
	case e.MemberID != 0 && !known:
		return fmt.Sprintf("Stopped at step %q (member %s)", e.Step, e.MemberID)
	}
	return fmt.Sprintf("Stopped at step %q", e.Step)
}

var (
	memberText   = regexp.MustCompile(`(?i)\b((?:voter|learner) [0-9a-f]+) \(([^(),]*), ([^() ]*)\)`)
	memberIDText = regexp.MustCompile(`\b(?:voter|learner|member) ([0-9a-f]+)\b`)
	socketText   = regexp.MustCompile(`(?:read|write) tcp \S+->\S+: (?:read|write): `)
	refusedText  = regexp.MustCompile(`: connection refused; ((?:https?://\S+ and )*https?://\S+: connection refused)`)
	dialText     = regexp.MustCompile(`//(\S+): dial tcp (\S+): (?:connect: )?`)
)

// withoutRepeats drops names and addresses that the line has already shown.
func (e *JoinError) withoutRepeats(text string) string {
	text = shortenDialErrors(shortenMembers(text, e.Name, e.PeerURL))
	if !strings.Contains(e.PeerURL, "://") { // the caller may have swapped name and URL
		return text
	}
	return strings.NewReplacer(", "+e.PeerURL+": ", ", ", ": at "+e.PeerURL+", ", ": ", `peerURL "`+e.PeerURL+`" `, "peerURL ").Replace(text)
}

// shortenMembers reduces each repeated member to its role and ID. shownName and shownURLs
// precede the text on the same line; they may be empty.
func shortenMembers(text, shownName, shownURLs string) string {
	shown := map[string]bool{}
	return memberText.ReplaceAllStringFunc(text, func(match string) string {
		parts, key := memberText.FindStringSubmatch(match), strings.ToLower(match)
		roleAndID, name, urls := parts[1], parts[2], parts[3]
		if shown[key] || urls == shownURLs && name == shownName {
			return roleAndID
		}
		shown[key] = true
		if urls == shownURLs {
			return roleAndID + " (" + name + ")"
		}
		return match
	})
}

// shortenDialErrors drops repeated addresses and causes, and the prefixes that Go and gRPC add.
func shortenDialErrors(text string) string {
	text = dialText.ReplaceAllStringFunc(text, func(match string) string {
		if parts := dialText.FindStringSubmatch(match); parts[1] == parts[2] {
			return "//" + parts[1] + ": "
		}
		return match // the resolved address is new information
	})
	for refusedText.MatchString(text) {
		text = refusedText.ReplaceAllString(text, " and $1")
	}
	return transportTexts.Replace(socketText.ReplaceAllString(text, ""))
}

var transportTexts = strings.NewReplacer(
	"transport: authentication handshake failed: tls: failed to verify certificate: ", "",
	"transport: authentication handshake failed: x509: ", "x509: ",
	"tls: failed to verify certificate: ", "",
	"context deadline exceeded: context deadline exceeded", "context deadline exceeded",
	"error reading server preface: http2: failed reading the frame payload: http2: frame too large, note that the frame header looked like an HTTP/1.1 header",
	"it responds with HTTP/1.1 instead of gRPC",
)
