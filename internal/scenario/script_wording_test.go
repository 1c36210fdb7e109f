package scenario_test

import (
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestErrorMessagesInGoldenFilesAreShortAndEndWithOneHint(t *testing.T) {
	failure := regexp.MustCompile(`s  failed: (etcdjoin: .*)`)
	var lengths []int
	for name, outcome := range outcomes(t) {
		for _, match := range failure.FindAllStringSubmatch(outcome, -1) {
			assert.Regexp(t, `\. [A-Z].*\. Next: \S`, match[1], name)
			assert.NotRegexp(t, `Next: .*[,;] (or|otherwise) `, match[1], "%s: a hint must have one instruction", name)
			lengths = append(lengths, len(match[1]))
		}
	}
	require.Greater(t, len(lengths), 100)
	slices.Sort(lengths)
	assert.Less(t, lengths[len(lengths)/2], 195, "median length")
}
