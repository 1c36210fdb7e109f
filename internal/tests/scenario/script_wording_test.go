package scenario_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestErrorMessagesInGoldenFilesEndWithOneHint(t *testing.T) {
	failure := regexp.MustCompile(`s  failed: (etcdjoin: .*)`)
	var count int
	for name, outcome := range outcomes(t) {
		for _, match := range failure.FindAllStringSubmatch(outcome, -1) {
			assert.Regexp(t, `\. [A-Z].*\. Next: \S`, match[1], name)
			assert.Equal(t, 1, strings.Count(match[1], "Next:"), name)
			assert.NotRegexp(t, `Next: .*[,;] (or|otherwise) `, match[1], "%s: a hint must have one instruction", name)
			count++
		}
	}
	assert.Greater(t, count, 100)
}
