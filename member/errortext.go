package member

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Error returns one line: the problem, the state of the cluster, and "Next:" with the hint.
func (e *JoinError) Error() string {
	text := strings.TrimPrefix(fmt.Sprint(e.Err), "etcdjoin: ")
	if e.Last != nil && !errors.Is(e.Err, e.Last) {
		text += "; last error: " + e.Last.Error()
	}
	if e.warningsRelevant() {
		text += "; earlier warning: " + strings.Join(shortenWarnings(e.Doubts), "; ")
	}
	text += ". " + e.clusterState()
	if e.Hint != "" {
		text += ". Next: " + e.Hint
	}
	return reason.Shown("etcdjoin: "+e.call()+": ") + e.withoutRepeats(reason.Shown(text))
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

// clusterState describes what the call has left behind.
func (e *JoinError) clusterState() string {
	switch {
	case e.Undone != "":
		sentence := []rune(e.Undone)
		sentence[0] = unicode.ToUpper(sentence[0])
		return string(sentence)
	case !e.Changed:
		return "Cluster not changed"
	case e.MemberID != 0:
		return fmt.Sprintf("Stopped at step %q (member %s)", e.Step, e.MemberID)
	}
	return fmt.Sprintf("Stopped at step %q", e.Step)
}

var (
	memberText  = regexp.MustCompile(`(?i)\b((?:voter|learner) [0-9a-f]+) \(([^(),]*), ([^() ]*)\)`)
	refusedText = regexp.MustCompile(`: connection refused; ((?:https?://\S+ and )*https?://\S+: connection refused)`)
	dialText    = regexp.MustCompile(`//(\S+): dial tcp (\S+): (?:connect: )?`)
)

// withoutRepeats drops names and addresses that the line has already shown, and gRPC's prefix of a certificate error.
func (e *JoinError) withoutRepeats(text string) string {
	shown := map[string]bool{}
	text = memberText.ReplaceAllStringFunc(text, func(match string) string {
		parts, key := memberText.FindStringSubmatch(match), strings.ToLower(match)
		roleAndID, name, urls := parts[1], parts[2], parts[3]
		if shown[key] || urls == e.PeerURL && name == e.Name {
			return roleAndID
		}
		shown[key] = true
		if urls == e.PeerURL {
			return roleAndID + " (" + name + ")"
		}
		return match
	})
	text = dialText.ReplaceAllStringFunc(text, func(match string) string {
		if parts := dialText.FindStringSubmatch(match); parts[1] == parts[2] {
			return "//" + parts[1] + ": "
		}
		return match // the resolved address is new information
	})
	for refusedText.MatchString(text) {
		text = refusedText.ReplaceAllString(text, " and $1")
	}
	return strings.NewReplacer(
		", "+e.PeerURL+": ", ", ",
		": at "+e.PeerURL+", ", ": ",
		"transport: authentication handshake failed: x509: ", "x509: ",
	).Replace(text)
}
