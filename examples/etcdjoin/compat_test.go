//go:build unix

package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var recordAs = flag.String("record", "", "write the command's interface to testdata/compat, as that of this `version`")

// Each file in testdata/compat was written by the version it is named after. A line is deleted only together
// with an upgrade step in the changelog.
// A version has no file if an earlier version's is byte-identical.
// A file is deleted once a later one has all of its lines.
func TestCommandKeepsSubcommandsFlagsExitCodesAndJSONKeys(t *testing.T) {
	lines := slices.Compact(slices.Sorted(slices.Values(append(describeFlags(), describeRuns(t)...))))
	paths, err := filepath.Glob("testdata/compat/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	current := strings.Join(lines, "\n") + "\n"
	isCurrent := func(path string) bool { return readFile(t, path) == current }
	if *recordAs != "" && !slices.ContainsFunc(paths, isCurrent) {
		path := filepath.Join("testdata", "compat", *recordAs+".txt")
		require.NoFileExists(t, path, "recorded files must not change")
		require.NoError(t, os.WriteFile(path, []byte(current), 0o644))
	}
	for _, path := range paths {
		for line := range strings.Lines(readFile(t, path)) {
			assert.True(t, slices.Contains(lines, strings.TrimSpace(line)), "%s: removed or changed: %s", path, line)
		}
	}
}

func describeFlags() (lines []string) {
	for _, cmd := range new(app).rootCommand().Commands() {
		describe := func(f *pflag.Flag) {
			lines = append(lines, fmt.Sprintf("%s --%s %s, default %q", cmd.Name(), f.Name, f.Value.Type(), f.DefValue))
			if f.Shorthand != "" {
				lines = append(lines, fmt.Sprintf("%s -%s is --%s", cmd.Name(), f.Shorthand, f.Name))
			}
		}
		cmd.LocalFlags().VisitAll(describe)
		cmd.InheritedFlags().VisitAll(describe)
	}
	return lines
}

// describeRuns returns the exit code and the JSON keys of a success of each subcommand, and of each kind of failure.
func describeRuns(t *testing.T) (lines []string) {
	for _, args := range []string{
		"status", "plan m4 URL", "plan --replace m2 m4 URL", "add m4 URL", "join m4 URL", "promote m2", "abort m4 URL",
		"remove --yes m2", "replace m2 m4 URL", "promoter --timeout 1s",
		"join m2 URL", "join m4", "remove m2", "join --timeout 100ms m5 URL",
	} {
		withCluster(t, func(t *testing.T, f *fixture) {
			if strings.Contains(args, "m4") {
				f.startWhenAdded()
			}
			code := f.run(t.Context(), "-o json "+strings.Replace(args, "URL", newURL, 1))
			lines = append(lines, fmt.Sprintf("%s: exit code %d", args, code))
			for line := range strings.Lines(f.stdout.String()) {
				var object map[string]any
				require.NoError(t, json.Unmarshal([]byte(line), &object))
				if object["kind"] == nil { // internal/tests/compat checks the keys of events
					lines = append(lines, jsonKeys(args+": ", object)...)
				}
			}
		})
	}
	return lines
}

func jsonKeys(path string, value any) (lines []string) {
	switch value := value.(type) {
	case map[string]any:
		for key, inner := range value {
			lines = append(lines, jsonKeys(path+"."+key, inner)...)
		}
	case []any:
		lines = append(lines, path+" list")
		for _, inner := range value {
			lines = append(lines, jsonKeys(path+"[]", inner)...)
		}
	default:
		lines = append(lines, fmt.Sprintf("%s %T", path, value))
	}
	return lines
}
