package decide_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestErrorRepeatsWarningByItsKindWhateverItsText(t *testing.T) {
	const text = "stale-reads (3.4.23): m1 did not report its version"
	for kind, want := range map[decide.WarningKind]struct{ usually, afterUnexplainedExit string }{
		decide.Finding:      {text, text},
		decide.AddressGuess: {text, text},
		decide.KnownBug:     {"", "stale-reads (3.4.23)"},
		decide.NoVersion:    {"", ""},
	} {
		w := decide.Warning{Kind: kind, Text: text}
		assert.Equal(t, want.usually, w.Repetition(false), kind)
		assert.Equal(t, want.afterUnexplainedExit, w.Repetition(true), kind)
	}
}

func TestFaultOfPeerCertificateReplacesOnlyTheGuessAboutIt(t *testing.T) {
	warnings := []decide.Warning{{Kind: decide.AddressGuess, Text: "guess"}, {Text: "finding"}}
	assert.Equal(t, []string{"finding", "fault"}, decide.Texts(decide.WithPeerAddressFault(warnings, errors.New("fault"))))
	assert.Equal(t, []string{"guess", "finding"}, decide.Texts(warnings))
}
