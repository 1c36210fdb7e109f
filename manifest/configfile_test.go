package manifest

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReadNamesCauseForUnusualYAML(t *testing.T) {
	for name, tc := range map[string]struct{ in, want string }{
		"list in a list":               {"cipher-suites: [[a]]", "a string in each entry, not a list"},
		"mapping in a list":            {"log-outputs:\n- file: a", "a string in each entry, not a mapping"},
		"no-break space in every line": {"logger:\u00a0zap\nname:\u00a0a\n", "U+00A0"},
	} {
		_, err := Read(ConfigFile, "", []byte(tc.in))
		assert.ErrorContains(t, err, tc.want, name)
	}
}

func TestReadReportsKeyIndentedWithNoBreakSpace(t *testing.T) {
	got, err := Read(ConfigFile, "", []byte("client-transport-security:\n\u00a0\u00a0cert-file: /c\n"))
	require.NoError(t, err)
	require.Len(t, got.Unplaced, 1)
	assert.Contains(t, got.Unplaced[0].Why, "no-break space")
}
