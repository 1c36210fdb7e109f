package etcdtest

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/embed"
)

func TestInvalidServerOptionsAreRejected(t *testing.T) {
	for name, opts := range map[string][]ServerOption{
		"flags for an embedded server":     {WithArgs("--x")},
		"variables for an embedded server": {WithEnv("X=1")},
		"an unsupported scheme":            {WithSchemes("https", "unix")},
		"no scheme":                        {WithSchemes("", "http")},
		"a host that is a name":            {WithHost("node-1.example")},
		"a host with brackets":             {WithHost("[::1]")},
		"a host without a certificate":     {WithTLS(), WithHost("127.0.1.1")},
		"configuration for a process":      {WithVersion("3.7.5"), WithConfig(func(*embed.Config) {})},
		"nil function for WithConfig":      {WithConfig[embed.Config](nil)},
		"configuration of another type":    {WithConfig(func(*int) {})},
		"a quota in MiB":                   {WithQuota(64)},
		"nil option":                       {nil},
	} {
		_, err := defaults().with(opts)
		assert.Error(t, err, name)
	}
	assert.NoError(t, settings{server: defaults(), voters: map[int][]ServerOption{1: nil}}.check(1))
	for _, invalid := range []int{0, 2} {
		assert.ErrorContains(t, settings{server: defaults(), voters: map[int][]ServerOption{invalid: nil}}.check(1), "ForVoter")
	}
	process := defaults()
	process.version, process.args, process.fsync = "3.6.18", []string{"--max-learners=2"}, true
	same, err := process.with([]ServerOption{WithArgs("--more")})
	require.NoError(t, err)
	assert.Equal(t, []string{"--max-learners=2", "--more"}, same.args)
	assert.True(t, same.fsync)
	other, err := process.with([]ServerOption{WithVersion("3.5.37")})
	require.NoError(t, err)
	assert.Empty(t, other.args, "another version may not know the flag")
	_, err = process.with([]ServerOption{WithConfig(func(*embed.Config) {})})
	assert.ErrorContains(t, err, "embedded")
}
