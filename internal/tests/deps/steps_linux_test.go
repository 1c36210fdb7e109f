package deps

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCIScriptRunsNoStepIfOneNameIsMistyped(t *testing.T) {
	script := filepath.Join(repository(t), ".ci", "run")
	out, err := exec.CommandContext(t.Context(), "bash", script, "formatting", "lnt").CombinedOutput()
	require.Error(t, err, "%s", out)
	assert.Contains(t, string(out), "no step is called lnt")
	assert.NotContains(t, string(out), "=== formatting")
}

func TestCIStepForStormAsRootFailsOnlyIfMountOrTestHasFailed(t *testing.T) {
	source := readText(t, filepath.Join(repository(t), "etcdtest", "e2e", "faults", "disk_linux_test.go"))
	logsFailedMount := regexp.MustCompile(`t\.Logf\(".*mount failed.*", err\)`).FindString(source)
	require.NotEmpty(t, logsFailedMount)
	for name, tc := range map[string]struct{ body, want string }{
		"mounted":      {"", ""},
		"failed mount": {"err := os.ErrPermission; " + logsFailedMount, "this step needs root"},
		"failed test":  {"t.Fail()", "--- FAIL: TestStorm"},
	} {
		t.Run(name, func(t *testing.T) {
			file := strings.Replace(testFile(tc.body), "Test1", "TestStorm", 1)
			out, err := inStandIn(t, map[string]string{"etcdtest/e2e/faults/storm_test.go": file}, "bash .ci/run storm_as_root")
			assert.Equal(t, tc.want == "", err == nil)
			assert.Contains(t, out, tc.want)
		})
	}
}

func TestCIStepFailsIfItsPatternSelectsNoSubtest(t *testing.T) {
	for release, selected := range map[string]bool{"3.7.5": true, "v3.7.5": false} {
		t.Run(release, func(t *testing.T) {
			file := strings.Replace(testFile(`t.Run("`+release+`", func(*testing.T) {})`), "Test1", "TestEveryVersion", 1)
			out, err := inStandIn(t, map[string]string{"etcdtest/binary_test.go": file}, "bash .ci/run main_servers")
			assert.Equal(t, selected, err == nil)
			assert.Equal(t, !selected, strings.Contains(out, "selects no test"))
		})
	}
}
