package deps

import (
	"os/exec"
	"path/filepath"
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
