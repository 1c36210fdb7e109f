package process

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A program that embeds etcd can itself have the name etcd.
func TestThisProgramIsNoServerEvenIfItIsNamedEtcd(t *testing.T) {
	name, err := os.ReadFile("/proc/self/comm")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile("/proc/self/comm", []byte("etcd"), 0))
	defer os.WriteFile("/proc/self/comm", []byte(strings.TrimSpace(string(name))), 0)
	database, err := os.Create(filepath.Join(t.TempDir(), "db"))
	require.NoError(t, err)
	defer database.Close()

	require.True(t, hasOpened("/proc/self", database.Name()))
	assert.Empty(t, serversOf(database.Name()))
}
