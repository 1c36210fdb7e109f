package deps

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCheckoutWithAutoCRLFKeepsLineEndings(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("the test needs git:", err)
	}
	attributes, err := os.ReadFile(filepath.Join(repository(t), ".gitattributes"))
	require.NoError(t, err)
	files := map[string]string{
		".gitattributes": string(attributes), ".ci/run": "a\n", "manifest/testdata/lf": "a\n", "manifest/testdata/crlf": "a\r\n",
	}
	dir := t.TempDir()
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}

	git := exec.CommandContext(t.Context(), "sh", "-ec", "git init; git config core.autocrlf true; git add .; git checkout-index --all --prefix=out/")
	git.Dir, git.Env = dir, []string{"PATH=" + os.Getenv("PATH")} // an inherited GIT_DIR would select another repository
	out, err := git.CombinedOutput()
	require.NoError(t, err, "%s", out)

	for name, want := range files {
		got, err := os.ReadFile(filepath.Join(dir, "out", name))
		require.NoError(t, err)
		assert.Equal(t, want, string(got), name)
	}
}
