package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/member"
)

// sampleHook returns the hook from the comment of Config.Start, and a function that ends its server.
//
//nolint:noctx // the server outlives the hook
func sampleHook(flags func(member.StartSpec) []string) (config member.Config, kill func()) {
	var (
		running atomic.Bool
		last    member.StartSpec // the argument of the last start
		stop    = func() {}      // ends the last server, and waits for its exit
	)
	config.Start = func(_ context.Context, s member.StartSpec) error {
		unchanged := s.MemberID == last.MemberID && s.InitialCluster == last.InitialCluster
		if running.Load() && (s.Restart || unchanged) {
			return nil
		}
		stop()
		cmd, exited := exec.Command("etcd", flags(s)...), make(chan struct{})
		if err := cmd.Start(); err != nil { // not cmd.Run, which waits until etcd exits
			return err
		}
		running.Store(true)
		last = s
		stop = func() { _ = cmd.Process.Kill(); <-exited }
		go func() { _ = cmd.Wait(); running.Store(false); close(exited) }()
		return nil
	}
	return config, func() { stop() }
}

func TestCommentOfStartShowsTestedHook(t *testing.T) {
	sample := regexp.MustCompile(`(?m)(^\t//\t.*\n)+`).FindString(fromRepository(t, "member/config.go"))
	require.Contains(t, sample, "config.Start =")
	assert.Contains(t, fromRepository(t, "examples/readme/start_linux_test.go"), strings.ReplaceAll(sample, "\t//\t", "\t"))
}

func TestSampleHookReplacesRunningServerOnlyForNewMemberWithOtherValues(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "etcd"), []byte("#!/bin/sh\nexec sleep 600\n"), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	launches := 0
	config, kill := sampleHook(func(member.StartSpec) []string { launches++; return nil })
	defer kill()
	launched := func(s member.StartSpec) bool {
		before := launches
		require.NoError(t, config.Start(t.Context(), s))
		return launches > before
	}

	assert.True(t, launched(member.StartSpec{MemberID: 1, InitialCluster: "a"}), "first call")
	assert.False(t, launched(member.StartSpec{MemberID: 1, InitialCluster: "a"}), "repeated call")
	assert.True(t, launched(member.StartSpec{MemberID: 1, InitialCluster: "b"}), "other initial cluster")
	assert.True(t, launched(member.StartSpec{MemberID: 2, InitialCluster: "b"}), "other ID")
	assert.False(t, launched(member.StartSpec{MemberID: 2, Restart: true}), "running server with data")
	kill()
	assert.True(t, launched(member.StartSpec{MemberID: 2, Restart: true}), "exited server")
}
