package manual

import (
	"context"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// These functions are only compiled, because they need an installed unit or pod.
var _, _ = existingUnitConfig, existingPodConfig

func TestEachGoBlockOfHostsPageIsCompiledInThisPackage(t *testing.T) {
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(fixture.FromRepository(t, "docs/hosts.md"), -1)
	require.NotEmpty(t, blocks)
	code := fixture.FromRepository(t, "examples/internal/manual/hosts.go")
	compiled := code + unindented(code)
	for _, block := range blocks {
		assert.Contains(t, compiled, block[1])
	}
}

func TestPodOfHostsPageTakesReleaseFromTag(t *testing.T) {
	for tag, release := range map[string]string{"v3.7.5": "3.7.5", "3.7.5-0": "3.7.5", "3.6.18": "3.6.18"} {
		config, err := podConfig("etcd", tag, nil)
		require.NoError(t, err)
		assert.Zero(t, config.ServerVersion.Compare(version.MustParse(release)), tag)
	}
	_, err := podConfig("etcd", "latest", nil)
	assert.ErrorContains(t, err, "latest")
}

func TestUnitAndProcessOfHostsPageTakeReleaseFromBinary(t *testing.T) {
	type constructor func(context.Context, string) (member.Config, error)
	for name, newConfig := range map[string]constructor{"unit": unitConfig, "process": processConfig} {
		config, err := newConfig(t.Context(), etcdtest.Binary(t, "3.7.5"))
		require.NoError(t, err, name)
		assert.Equal(t, "3.7.5", config.ServerVersion.String(), name)

		_, err = newConfig(t.Context(), filepath.Join(t.TempDir(), "missing"))
		assert.ErrorContains(t, err, "missing", name)
	}
}
