package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestReadmeAndCommentOfStartLinkSampleHooks(t *testing.T) {
	const sample = "examples/readme/ownhooks.go"
	assert.Contains(t, fromRepository(t, sample), "config.Exited =")
	assert.Contains(t, fromRepository(t, "member/config.go"), sample)
	assert.Contains(t, fromRepository(t, "README.md"), sample)
}

func TestSampleHookReplacesRunningServerOnlyForNewMemberWithOtherValues(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "etcd"), []byte("#!/bin/sh\nexec sleep 600\n"), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	launches := 0
	var config member.Config
	kill := setHooks(&config, dir, func(member.StartSpec) []string { launches++; return nil })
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
	assert.Nil(t, config.Exited(t.Context()), "the exit of an earlier server")
}

func TestSampleHooksReportWrongFlagAndJoinAfterItsCorrection(t *testing.T) {
	const release = "3.7.5"
	dir := t.TempDir()
	require.NoError(t, os.Symlink(etcdtest.Binary(t, release), filepath.Join(dir, "etcd")))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	etcd := etcdtest.Start(t, 1, etcdtest.WithVersion(release))
	node, client := etcd.NewServer("new"), cluster.NewClient(etcd.Client(), cluster.ClientConfig{})
	defer client.Close()
	config, setting := member.Config{DataDir: manifest.DataDir{Dir: node.Dir}}, "--no-such-flag=warn"
	kill := setHooks(&config, dir, func(s member.StartSpec) []string {
		return []string{
			setting, "--name=" + s.Name, "--data-dir=" + node.Dir, "--initial-cluster-state=existing", "--initial-cluster=" + s.InitialCluster,
			"--listen-peer-urls=" + node.PeerURL, "--initial-advertise-peer-urls=" + node.PeerURL,
			"--listen-client-urls=" + node.ClientURL, "--advertise-client-urls=" + node.ClientURL,
		}
	})
	defer kill()

	_, err := etcdjoin.Join(t.Context(), client, node.Name, node.PeerURL, config)
	require.ErrorAs(t, err, new(*cluster.ExitError))
	assert.NotErrorIs(t, err, member.ErrStalled)
	assert.ErrorContains(t, err, "-no-such-flag")

	setting = "--log-level=warn"
	_, err = etcdjoin.Join(t.Context(), client, node.Name, node.PeerURL, config)
	require.NoError(t, err)
	assertOnlyVoters(t, etcd, 2)
}
