package manifest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/version"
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

func TestFaultyFormerKeyIsErrorOnlyForReleaseThatReadsIt(t *testing.T) {
	const rest = "name: a\nlog-outputs: [stderr]\n"
	for _, tc := range []struct{ line, reads, ignores string }{
		{"log-output: default", "3.4.45", "3.5.0"},
		{"Debug: 'false'", "3.4.45", "3.5.0"},
		{"log-package-levels: {etcdmain: INFO}", "3.4.45", "3.5.0"},
		{"proxy: off", "3.5.35", "3.6.0"},
		{"proxy-failure-wait: -1", "3.5.35", "3.6.0"},
		{"discovery-fallback: none", "3.5.35", "3.6.0"},
		{"experimental-corrupt-check-time: 5m", "3.6.16", "3.7.3"},
	} {
		t.Run(tc.line, func(t *testing.T) {
			in := []byte(rest + tc.line + "\n")
			r, err := Read(ConfigFile, "", in)
			require.NoError(t, err)
			assert.Equal(t, map[string]string{"log-outputs": "stderr"}, r.Spec.Settings)
			require.Len(t, r.Unplaced, 1)
			assert.Contains(t, r.Unplaced[0].Why, "later releases ignore it")

			out, err := Edit(ConfigFile, "", in, Identity(startCP2))
			require.NoError(t, err)
			assert.Contains(t, string(out), tc.line)

			out, changes, err := Migrate(ConfigFile, "", in, Migration{To: version.MustParse(tc.ignores)})
			require.NoError(t, err)
			assert.Equal(t, rest, string(out))
			require.Len(t, changes, 1)
			assert.Equal(t, Dropped, changes[0].Kind)

			_, _, err = Migrate(ConfigFile, "", in, Migration{To: version.MustParse(tc.reads)})
			assert.Equal(t, 3, sourceError(t, err).Line)
		})
	}
}

func TestMigrateKeepsNotationOfValueIfItRenamesKey(t *testing.T) {
	const in = "experimental-compact-hash-check-time: &t 60_000_000_000\nexperimental-corrupt-check-time: *t\nexperimental-memory-mlock: yes\n"
	out, _, err := Migrate(ConfigFile, "", []byte(in), Migration{To: version.MustParse("3.7.3")})
	require.NoError(t, err)
	assert.Equal(t, strings.ReplaceAll(in, "experimental-", ""), string(out))
}
