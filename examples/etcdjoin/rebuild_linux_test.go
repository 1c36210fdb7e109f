package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// Package etcdtest/e2e/recovery runs the rebuild on real servers.

const markerName = "etcdjoin-rebuilding.json"

func fakeStartFlag(t *testing.T, dir string) string {
	return " --exec " + writeFile(t, t.TempDir(), "etcd", "#!/bin/sh\necho etcd Version: 3.6.16\n") + " -- --data-dir=" + dir
}

func TestRebuildRefusesIfLockOfDatabaseIsUnreadable(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(dir+"/member/snap", 0o700))
	require.NoError(t, os.Symlink("db", dir+"/member/snap/db")) // a loop is unreadable also for root
	start := fakeStartFlag(t, dir)
	withCluster(t, func(t *testing.T, f *fixture) {
		f.expect(1, "rebuild --yes m4 "+newURL+start)
		assert.Contains(t, f.stderr.String(), "cannot check whether etcd uses its data")
	})
	assert.NoFileExists(t, filepath.Join(dir, markerName))
}

func TestMarkerMakesOtherSubcommandsExitWith75(t *testing.T) {
	dir := t.TempDir()
	marker := writeFile(t, dir, markerName, "{}")
	start := fakeStartFlag(t, dir)
	withCluster(t, func(t *testing.T, f *fixture) {
		for _, args := range []string{"join m4", "join --archive-cluster 1 m4", "init m4", "abort m4", "plan m4", "replace m2 m4"} {
			f.expect(75, args+" "+newURL+start)
			assert.Contains(t, f.stderr.String(), marker)
		}
	})
}

func TestRebuildRefusesBadInputBeforeAnyRequest(t *testing.T) {
	dir := t.TempDir()
	start := fakeStartFlag(t, dir)
	require.NoError(t, os.Symlink(t.TempDir(), dir+"/member"))
	withCluster(t, func(t *testing.T, f *fixture) {
		for _, c := range []struct {
			code       int
			args, text string
		}{
			{2, "rebuild m4 " + newURL, "--manifest, --unit or --exec"},
			{2, "rebuild " + newURL + " m4" + start, "correct NAME and PEER-URL"},
			{2, "rebuild --snapshot= m4 " + newURL + start, "--snapshot is empty"},
			{1, "rebuild m4 " + newURL + start, "symbolic link"},
			{2, "join --archive-cluster OLD-ID m4 " + newURL + start, "hexadecimal"},
			{2, "join --archive-cluster 1 m4 " + newURL, "--manifest, --unit or --exec"},
		} {
			f.expect(c.code, c.args)
			assert.Contains(t, f.stderr.String(), c.text)
		}
	})
}

func TestRebuildWaitsForLockOfOtherRun(t *testing.T) {
	dir, err := os.Open(t.TempDir())
	require.NoError(t, err)
	defer dir.Close()
	require.NoError(t, syscall.Flock(int(dir.Fd()), syscall.LOCK_EX))
	start := fakeStartFlag(t, dir.Name())
	withCluster(t, func(t *testing.T, f *fixture) {
		f.expect(75, "rebuild --timeout 1m m4 "+newURL+start)
		assert.Equal(t, 1, strings.Count(f.stderr.String(), "another rebuild"))
	})
}

func TestRebuildFindsQuorumWithByteOrderMarkInCAFile(t *testing.T) {
	c := etcdtest.Start(t, 1, etcdtest.WithVersion(release), etcdtest.WithTLS())
	client, _ := c.Files()
	ca := writeFile(t, t.TempDir(), "ca.crt", "\ufeff"+readFile(t, client.CA))
	s := etcdtest.Start(t, 0).NewServer("m2")
	args := fmt.Sprintf("rebuild m2 %s --endpoints %s --cacert %s --cert %s --key %s", s.PeerURL, c.Endpoints()[0], ca, client.Cert, client.Key)
	args += fakeStartFlag(t, s.Dir) + " --advertise-client-urls=" + s.ClientURL + " --listen-metrics-urls=" + s.MetricsURL
	require.EventuallyWithT(t, func(attempt *assert.CollectT) { // a request can time out on a busy machine
		var out strings.Builder
		run(t.Context(), strings.Fields(args), system{nil, &out, &out, dial, dialMapped})
		assert.Contains(attempt, out.String(), "the server at "+c.Endpoints()[0]+" has a quorum")
	}, time.Minute, 100*time.Millisecond)
}
