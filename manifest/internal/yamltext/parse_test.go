package yamltext

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/manifest/internal/textfile"
)

func TestParseNamesCauseForUnusualYAML(t *testing.T) {
	for name, tc := range map[string]struct{ in, want string }{
		"long flow list":                  {"x: [" + strings.Repeat("1,", maxEntries) + "]", "the limit is 400000"},
		"long block list":                 {"x:\n" + strings.Repeat("-\n", maxEntries), "the limit is 400000"},
		"many documents":                  {"name: a\n" + strings.Repeat("---\n", maxEntries), "the limit is 400000"},
		"many tag directives":             {strings.Repeat("%TAG !a! b\n", 200) + "---\na: b\n", "more than 1024 bytes of %TAG directives"},
		"long tag directive":              {"%TAG !a! " + strings.Repeat("b", maxDirectivesSize) + "\n---\na: b\n", "more than 1024 bytes of %TAG directives"},
		"many aliases of a long string":   {"x: &x " + strings.Repeat("a", 1<<16) + "\nlog-outputs: [" + strings.Repeat("*x,", 300) + "]", "more than 16 MiB"},
		"no-break space after a key":      {"logger: zap\r\nname:\u00a0a\r\nwal-dir: /w\r\n", "U+00A0"},
		"no-break space in the last line": {"logger: zap\nname:\u00a0a", "U+00A0"},
		"wide space after a dash":         {"log-outputs:\n- a\n-\u3000b\n", "U+3000"},
		"recursive mapping":               {"a: &a\n  b: *a\n", "inside its own anchor"},
		"recursive merge":                 {"&a {b: c, <<: *a}\n", "inside its own anchor"},
		"recursive list":                  {"a: &a [*a]\n", "inside its own anchor"},
	} {
		_, err := Parse(&textfile.Buffer{Data: []byte(tc.in)}, "the program")
		assert.ErrorContains(t, err, tc.want, name)
	}
}

func TestParseAcceptsFewTagDirectivesAndPlaceholdersOfSimilarForm(t *testing.T) {
	in := "%TAG !a! b\n%TAG !c! d\n---\nimages:\n" + strings.Repeat("- etcd:%TAG% # %TAG is replaced\n", 200)
	_, err := Parse(&textfile.Buffer{Data: []byte(in)}, "the program")
	assert.NoError(t, err)
}
