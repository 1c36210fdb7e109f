// Package compat_test checks that programs, stored data and rendered files of earlier
// versions of this library keep working. It uses only the public API.
//
// Each folder in testdata was written by the version it is named after and is never
// updated. To add a version, check it out and run:
//
//	go test ./internal/compat -record testdata/VERSION
package compat_test

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

var recordDir = flag.String("record", "", "write the files of this version to a new `folder` in testdata")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// forEachVersion runs check on every version's copy of the named file. With -record, it
// first saves the result of current as the copy of this version.
func forEachVersion(t *testing.T, name string, current func() []byte, check func(t *testing.T, recorded []byte)) {
	t.Helper()
	if *recordDir != "" {
		path := filepath.Join(*recordDir, name)
		require.NoFileExists(t, path, "recorded files must not change")
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, current(), 0o644))
	}
	paths, err := filepath.Glob(filepath.Join("testdata", "*", name))
	require.NoError(t, err)
	require.NotEmpty(t, paths, "no version has recorded %s", name)
	for _, path := range paths {
		recorded, err := os.ReadFile(path)
		require.NoError(t, err)
		t.Run(filepath.Base(filepath.Dir(path)), func(t *testing.T) { check(t, recorded) })
	}
}
