package main

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// The test runs one round of the smallest scenario.
func TestRunWritesFiguresForEachMethod(t *testing.T) {
	dir := t.TempDir()
	readme, asJSON := filepath.Join(dir, "README.md"), filepath.Join(dir, "figures.json")
	require.NoError(t, os.WriteFile(readme, []byte("before\n"+fromHere+"\nold\n"+toHere+"\nafter\n"), 0o600))
	o, err := parse([]string{"-short", "-runs=1", "-scenario=empty", "-markdown=" + readme, "-json=" + asJSON, "-plot=" + dir})
	require.NoError(t, err)
	require.NoError(t, o.run(t.Context(), io.Discard))

	assert.FileExists(t, asJSON)
	assert.FileExists(t, filepath.Join(dir, "join-time.png"))
	written, err := os.ReadFile(readme)
	require.NoError(t, err)
	t.Logf("%s", written)
	assert.Regexp(t, `(?s)^before\n.*\| empty cluster: from the call until it serves, ms( \| [0-9.]+){4} \|  \|\n.*after\n$`, string(written))
	assert.NotContains(t, string(written), "old\n"+toHere)
}

// A stall is the time between two acknowledged writes of one writer. A failed write does not end it.
func TestWriteStallLastsUntilNextAcknowledgedWrite(t *testing.T) {
	writes := []etcdtest.Write{
		{Key: "w/0/0", Begin: 0, End: 10}, {Key: "w/1/0", Begin: 0, End: 10},
		{Key: "w/0/1", Begin: 10, End: 500, Err: io.EOF}, {Key: "w/1/1", Begin: 10, End: 20},
		{Key: "w/0/2", Begin: 500, End: 900},
	}
	longest, failed := stalled(writes, 5)
	assert.EqualValues(t, 890, longest, "a failed write must not end the stall")
	assert.Equal(t, 1, failed)
	_, failed = stalled(writes, 600)
	assert.Zero(t, failed, "a failure before the measured period must not count")
}
