package deps

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/tests/level"
)

// unpackRelease returns a folder with the files of the release that .ci/released names.
func unpackRelease(t *testing.T) string {
	t.Helper()
	level.Need(t, level.Large)
	root, dir := repository(t), t.TempDir()
	release := regexp.MustCompile(`(?m)^release=(\S+)`).FindStringSubmatch(readText(t, filepath.Join(root, ".ci", "released")))
	require.NotNil(t, release)
	out, err := exec.CommandContext(t.Context(), "bash", "-o", "pipefail", "-c", `git -C "$0" archive "$1" | tar -x -C "$2"`,
		root, release[1], dir).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return dir
}

var (
	codeOnPage = regexp.MustCompile("(?s)```.*?```|`[^`\n]+`")
	goName     = regexp.MustCompile(`(?:(\w+)\.)?\b([A-Z]\w*)`)
)

// lostNames returns the Go names in the code of a page that exist only in before, and that the changelog omits.
// Both maps come from exportedNames. A name without its package or type counts as lost if no other one has it.
func lostNames(page, changelog string, before, now map[string]map[string]bool) (lost []string) {
	existsIn := func(names map[string]map[string]bool, of, name string) bool {
		if before[of] != nil {
			return names[of][name]
		}
		return slices.ContainsFunc(slices.Collect(maps.Values(names)), func(scope map[string]bool) bool { return scope[name] })
	}
	for _, code := range codeOnPage.FindAllString(page, -1) {
		for _, m := range goName.FindAllStringSubmatch(code, -1) {
			of, name := m[1], m[2]
			hasStep := strings.Contains(changelog, "`"+name+"`") || strings.Contains(changelog, "`"+m[0]+"`")
			if existsIn(before, of, name) && !existsIn(now, of, name) && !hasStep {
				lost = append(lost, m[0])
			}
		}
	}
	return lost
}

func TestNamesOfReleasedPagesExistOrHaveUpgradeStep(t *testing.T) {
	release, root := unpackRelease(t), repository(t)
	before, now := exportedNames(t, release), exportedNames(t, root)
	changelog := readText(t, filepath.Join(root, "CHANGELOG.md"))
	for _, page := range pages(t, release) {
		if name, _ := filepath.Rel(release, page); !strings.HasPrefix(name, "internal/") { // those pages are for contributors
			assert.Empty(t, lostNames(readText(t, page), changelog, before, now), name)
		}
	}
}

func TestNameOnPageCountsAsLostOnlyWithoutDeclarationAndStep(t *testing.T) {
	before := map[string]map[string]bool{"member": {"Leave": true, "Remove": true}, "Config": {"Stop": true}, "Host": {"Stop": true}}
	now := map[string]map[string]bool{"member": {"Remove": true}, "Host": {"Stop": true}}
	for page, want := range map[string][]string{
		"call `member.Leave(ctx)`":            {"member.Leave"},
		"call `Leave`":                        {"Leave"},
		"```go\nerr := member.Leave()\n```":   {"member.Leave"},
		"set `Config.Stop`":                   {"Config.Stop"},
		"Leave the cluster with `Remove`":     nil,
		"call `Host.Stop` or `clientv3.New`.": nil,
	} {
		assert.Equal(t, want, lostNames(page, "Leave and Stop are gone.", before, now), page)
		assert.Empty(t, lostNames(page, "Replace `Leave` and `Config.Stop`.", before, now), page)
	}
}

func TestCheckOfReleasedSamplesFailsIfLibraryLacksTheirFunction(t *testing.T) {
	level.Need(t, level.Large)
	root, err := filepath.Abs(repository(t))
	require.NoError(t, err)
	root, err = filepath.EvalSymlinks(root)
	require.NoError(t, err)
	source, dir := filepath.Join(root, "join.go"), t.TempDir()
	renamed := strings.Replace(readText(t, source), "\nfunc Join(", "\nfunc JoinRenamed(", 1)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "join.go"), []byte(renamed), 0o600))
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{source: filepath.Join(dir, "join.go")}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))

	cmd := exec.CommandContext(t.Context(), "bash", filepath.Join(root, ".ci", "released"))
	cmd.Env = append(os.Environ(), "GOWORK=", "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+filepath.Join(dir, "overlay.json"))
	out, err := cmd.CombinedOutput()
	require.Error(t, err, "%s", out)
	assert.Contains(t, string(out), "undefined: etcdjoin.Join")
}
