package etcdtest

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBuildErrorForUnknownVersionListsKnownVersions(t *testing.T) {
	for _, version := range []string{"3.6.99", "", "*", "3.6.*", "../servers/3.6.18"} {
		_, err := build(t.Context(), version)
		require.Error(t, err, version)
		for _, known := range Versions() {
			assert.ErrorContains(t, err, known)
		}
	}
}

func TestBuildErrorSuggestsEnvVariablesIfCacheDirIsUnusable(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", os.DevNull)
	_, err := build(t.Context(), "3.7.5")
	assert.ErrorContains(t, err, "set HOME or XDG_CACHE_HOME")
}

// Tests of installers often set HOME to a temporary directory.
func TestBuildKeepsCacheAfterHomeChanges(t *testing.T) {
	before, err := build(t.Context(), "3.7.5")
	require.NoError(t, err)
	t.Setenv("HOME", t.TempDir())
	after, err := build(t.Context(), "3.7.5")
	require.NoError(t, err)
	assert.Equal(t, before, after)
}

func TestProgramCompileErrorIncludesLineNumber(t *testing.T) {
	t.Parallel()
	_, err := recipe{version: "3.7.5", source: "package main\n\nfunc main() { return 1 }\n"}.build(t.Context())
	require.ErrorContains(t, err, "build program of etcd 3.7.5")
	assert.ErrorContains(t, err, "main.go:3")
}

func TestConcurrentBuildsShareBinaryAndRemoveTemporaryFiles(t *testing.T) {
	kept, err := exec.Command("go", "env", "GOCACHE").Output()
	require.NoError(t, err)
	goCache := strings.TrimSpace(string(kept))
	home := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", home)
	t.Setenv("GOCACHE", goCache)                                     // the default depends on XDG_CACHE_HOME
	require.NoError(t, os.Mkdir(filepath.Join(home, ".git"), 0o755)) // an invalid git repository around the cache

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	small := recipe{version: "3.7.5", source: "package main\n\nfunc main() { println(\"built\") }\n"} // builds faster than an etcd server
	_, err = small.build(ended)
	require.ErrorIs(t, err, context.Canceled)

	dir, err := small.cacheDir()
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(dir, 0o755))
	require.NoError(t, os.Mkdir(filepath.Join(filepath.Dir(dir), ".build-interrupted"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, small.name()), nil, 0o755)) // an empty binary, as after a power failure

	var paths [4]string
	var errs [4]error
	var wg sync.WaitGroup
	for i := range paths {
		wg.Go(func() { paths[i], errs[i] = small.build(t.Context()) })
	}
	wg.Wait()
	require.NoError(t, errors.Join(errs[:]...))
	output, err := exec.Command(paths[0]).CombinedOutput()
	require.NoError(t, err)
	assert.Equal(t, "built\n", string(output))
	left, err := os.ReadDir(filepath.Dir(dir))
	require.NoError(t, err)
	var names []string
	for _, f := range left {
		names = append(names, f.Name())
	}
	assert.Equal(t, []string{filepath.Base(dir)}, names)
	for _, p := range paths {
		assert.Equal(t, paths[0], p)
	}
}
