// Package compat_test checks that programs, stored data and rendered files of earlier
// versions of this library keep working. It uses only the public API.
//
// Each folder in testdata was written by the version it is named after and is never
// updated. It omits the files that are byte-identical to those of an earlier version, so
// a version has no folder if the earlier folders hold all of its files.
// A types.txt is deleted once a later one has all of its lines. Stored data is always kept.
// To add a version, check it out and run:
//
//	go test ./internal/tests/compat -record testdata/VERSION
package compat_test

import (
	"bytes"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

var recordDir = flag.String("record", "", "write the files of this version to a new `folder` in testdata")

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the heap is small, so the default collects very often
	goleak.VerifyTestMain(m)
}

// forEachVersion runs check on every version's copy of the named file. With -record, it
// first saves the result of current as the copy of this version.
func forEachVersion(t *testing.T, name string, current func() []byte, check func(t *testing.T, recorded []byte)) {
	t.Helper()
	if *recordDir != "" {
		record(t, name, current())
	}
	copies := readCopies(t, name)
	require.NotEmpty(t, copies, "no version has recorded %s", name)
	for _, version := range slices.Sorted(maps.Keys(copies)) {
		t.Run(version, func(t *testing.T) { check(t, copies[version]) })
	}
}

// record saves content as the named file of this version, unless an earlier version has the same.
func record(t *testing.T, name string, content []byte) {
	t.Helper()
	path := filepath.Join(*recordDir, name)
	require.NoFileExists(t, path, "recorded files must not change")
	for _, earlier := range readCopies(t, name) {
		if bytes.Equal(earlier, content) {
			return
		}
	}
	require.NoError(t, os.MkdirAll(*recordDir, 0o755))
	require.NoError(t, os.WriteFile(path, content, 0o644))
}

// readCopies returns the content of the named file by version.
func readCopies(t *testing.T, name string) map[string][]byte {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("testdata", "*", name))
	require.NoError(t, err)
	copies := map[string][]byte{}
	for _, path := range paths {
		copies[filepath.Base(filepath.Dir(path))], err = os.ReadFile(path)
		require.NoError(t, err)
	}
	return copies
}
