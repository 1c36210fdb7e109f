package systemd

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
)

func TestSearchPathOfUserMatchesSystemd(t *testing.T) {
	cmd := exec.Command("systemd-analyze", "--user", "unit-paths") // it needs no running systemd
	if cmd.Err != nil {
		t.Skip("needs systemd-analyze")
	}
	cmd.Env = []string{"HOME=/home/a", "XDG_RUNTIME_DIR=/run/user/1000"}
	out, err := cmd.Output()
	require.NoError(t, err)
	var all []string
	for dir := range strings.FieldsSeq(string(out)) {
		all = append(all, fspath.InRoot(dir))
	}
	for _, dir := range all {
		known := Standalone(dir + "/app.service").searchPath()
		inOrder := slices.DeleteFunc(slices.Clone(all), func(other string) bool { return !slices.Contains(known, other) })
		assert.Equal(t, inOrder, known, dir)
	}
}
