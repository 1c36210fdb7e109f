package decide

import (
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/version"
)

// A Warning is a finding for the operator. Its kind decides whether a later error repeats it.
type Warning struct {
	Kind WarningKind
	Text string
	Bug  string // the name of the hazard; "" unless Kind is KnownBug
}

// WarningKind is the subject of a [Warning].
type WarningKind int

// The kinds of warnings.
const (
	Finding      WarningKind = iota // any other subject
	KnownBug                        // a release in the cluster has a known bug
	NoVersion                       // a member has not reported its version
	AddressGuess                    // peer ports close this host's connections, perhaps because of the peer certificate
)

func bugWarning(bug version.Finding) Warning {
	return Warning{Kind: KnownBug, Text: bug.String(), Bug: bug.Name}
}

// WarningsOf returns a warning of the given kind for each text that is not empty.
func WarningsOf(kind WarningKind, texts ...string) (warnings []Warning) {
	for _, text := range texts {
		if text != "" {
			warnings = append(warnings, Warning{Kind: kind, Text: text})
		}
	}
	return warnings
}

// Texts returns the text of each warning.
func Texts(warnings []Warning) (texts []string) {
	for _, w := range warnings {
		texts = append(texts, w.Text)
	}
	return texts
}

// WithPeerAddressFault returns the warnings with the finding that the peer certificate lacks the member's
// address. That finding replaces the warning about its effect on the peer ports, which only guesses the cause.
func WithPeerAddressFault(warnings []Warning, fault error) []Warning {
	isGuess := func(w Warning) bool { return w.Kind == AddressGuess }
	return append(slices.DeleteFunc(slices.Clone(warnings), isGuess), Warning{Text: reason.Problem(fault)})
}

// Repetition returns the words with which a later error repeats w; "" if it omits w.
// A known bug keeps only its name and releases, and is repeated only if etcd has exited for an unknown cause.
func (w Warning) Repetition(unexplainedExit bool) string {
	switch {
	case w.Kind == NoVersion, w.Kind == KnownBug && !unexplainedExit:
		return ""
	case w.Kind == KnownBug:
		nameAndReleases, _, _ := strings.Cut(w.Text, ": ")
		return nameAndReleases
	}
	return w.Text
}
