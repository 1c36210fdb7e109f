package manual

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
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
		assert.Zero(t, podConfig("etcd:"+tag, nil).ServerVersion.Compare(version.MustParse(release)), tag)
	}
	assert.True(t, podConfig("etcd:latest", nil).ServerVersion.IsZero())
}

func TestProcessOfHostsPageTakesReleaseFromBinary(t *testing.T) {
	assert.Equal(t, "3.7.5", processConfig(etcdtest.Binary(t, "3.7.5")).ServerVersion.String())
}
