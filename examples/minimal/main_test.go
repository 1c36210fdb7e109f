//go:build unix

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/manifest"
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "join" { // the link of linkProgram
		main()
		return
	}
	goleak.VerifyTestMain(m)
}

func TestProgramJoinsRealCluster(t *testing.T) {
	program, err := os.ReadFile("main.go")
	require.NoError(t, err)

	dir := t.TempDir()
	source, bin := filepath.Join(dir, "main.go"), filepath.Join(dir, "minimal")
	require.NoError(t, os.WriteFile(source, program, 0o600))
	output, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", bin, source).CombinedOutput()
	require.NoError(t, err, "%s", output)

	c := etcdtest.Start(t, 1)
	s := c.NewServer("cp-2")
	cmd := exec.CommandContext(t.Context(), bin, "-endpoints", strings.Join(c.Endpoints(), ","), "-etcd", etcdWithCleanup(t, etcdtest.Binary(t, "3.7.5")),
		"-name", s.Name, "-peer-url", s.PeerURL, "-client-url", s.ClientURL)
	var stdout, stderr bytes.Buffer
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &stdout, &stderr
	require.NoError(t, cmd.Run(), "%s", &stderr)

	assert.Regexp(t, `^voter [0-9a-f]+ \(cp-2, http://127\.0\.0\.1:\d+\) joined; 0 of 2 voters may fail\n$`, stdout.String())
	list, err := c.Client().MemberList(t.Context())
	require.NoError(t, err)
	require.Len(t, list.Members, 2)
	for _, m := range list.Members {
		assert.False(t, m.IsLearner)
	}

	if runtime.GOOS == "linux" { // the server has outlived the program, and a later run can stop it
		spec, later := manifest.Spec{DataDir: filepath.Join(dir, "cp-2.etcd")}, &manifest.Process{StopWithin: time.Second}
		require.ErrorIs(t, spec.Process(filepath.Join(dir, "other.yaml"), later).Stop(t.Context()), manifest.ErrInUse)
		require.NoError(t, spec.Process(filepath.Join(dir, "cp-2.yaml"), later).Stop(t.Context()))
	}
}

// etcdWithCleanup returns a wrapper script for etcd. Its process is killed when the test ends.
func etcdWithCleanup(t *testing.T, etcd string) string {
	dir := t.TempDir()
	script, pid := filepath.Join(dir, "etcd"), filepath.Join(dir, "pid")
	require.NoError(t, os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\necho $$ > '%s'\nexec '%s' \"$@\"\n", pid, etcd), 0o700))
	t.Cleanup(func() {
		text, err := os.ReadFile(pid)
		require.NoError(t, err)
		id, err := strconv.Atoi(strings.TrimSpace(string(text)))
		require.NoError(t, err)
		_ = syscall.Kill(id, syscall.SIGKILL)
	})
	return script
}
