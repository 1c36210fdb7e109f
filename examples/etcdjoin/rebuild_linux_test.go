package main

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// Package etcdtest/e2e/recovery runs the rebuild on real servers.

// restoredLayout returns old data with restored data beside it. Each directory has a file "age".
func restoredLayout(t *testing.T, wal string) (layout, *rebuildRecord) {
	root := t.TempDir()
	l := layout{manifest.DataDir{Dir: root + "/data"}}
	if wal != "" {
		l.WALDir = root + wal
	}
	for age, data := range map[string]layout{"old": l, "new": l.staged()} {
		for _, dir := range []string{string(data.member()), data.wal()} {
			require.NoError(t, os.MkdirAll(dir, 0o700))
			writeFile(t, dir, "age", age)
		}
	}
	return l, &rebuildRecord{At: time.Now(), ClusterID: 2}
}

func TestSwapContinuesAfterEachMoveAndNeverPairsLogWithOtherDatabase(t *testing.T) {
	for wal, moves := range map[string]int{"": 2, "/data/member/log": 2, "/data/log": 4, "/log/": 4} {
		l, marker := restoredLayout(t, wal)
		want := preparing
		for range moves {
			require.Equal(t, want, l.state(marker, 0), wal)
			require.NoError(t, l.remainingMoves(marker.At)[0].do())
			if exists(l.wal()) {
				assert.Equal(t, readFile(t, l.wal()+"/age"), readFile(t, l.Dir+"/member/age"), wal)
			}
			want = swapping
		}
		assert.Empty(t, l.remainingMoves(marker.At))
		assert.Equal(t, installed, l.state(marker, marker.ClusterID))
		require.NoError(t, l.removeWorkDirs())
		for _, p := range l.parts() {
			assert.Equal(t, "new", readFile(t, string(p)+"/age"))
			assert.Equal(t, "old", readFile(t, p.archive(marker.At)+"/age"))
		}
	}
}

func TestSwapArchivesDirectoryThatEtcdHasCreatedInBetween(t *testing.T) {
	l, marker := restoredLayout(t, "")
	require.NoError(t, l.remainingMoves(marker.At)[0].do())
	require.NoError(t, os.MkdirAll(l.Dir+"/member/snap", 0o700))
	require.Equal(t, swapping, l.state(marker, 0))
	for _, m := range l.remainingMoves(marker.At) {
		require.NoError(t, m.do())
	}
	assert.Equal(t, "new", readFile(t, l.Dir+"/member/age"))
	assert.Equal(t, "old", readFile(t, l.member().archive(marker.At)+"/age"))
	assert.DirExists(t, l.member().archive(marker.At)+"-2/snap")
}

func TestSwapIsNotContinuedIfRestoredPartWasDeleted(t *testing.T) {
	for i := range 2 {
		l, marker := restoredLayout(t, "/log")
		require.NoError(t, l.remainingMoves(marker.At)[0].do())
		require.NoError(t, os.RemoveAll(l.parts()[i].workDir()))
		assert.Equal(t, preparing, l.state(marker, 0))
	}
}

func fakeStartFlag(t *testing.T, dir string) string {
	return " --exec " + writeFile(t, t.TempDir(), "etcd", "#!/bin/sh\necho etcd Version: 3.6.16\n") + " -- --data-dir=" + dir
}

func TestRebuildRefusesIfLockOfDatabaseIsUnreadable(t *testing.T) {
	l := layout{manifest.DataDir{Dir: t.TempDir()}}
	require.NoError(t, l.checkLockReadable(), "a host without data")
	require.NoError(t, os.MkdirAll(filepath.Dir(l.database()), 0o700))
	require.NoError(t, os.Symlink("db", l.database())) // a loop is unreadable also for root
	start := fakeStartFlag(t, l.Dir)
	withCluster(t, func(t *testing.T, f *fixture) {
		f.expect(1, "rebuild --yes m4 "+newURL+start)
		assert.Contains(t, f.stderr.String(), "cannot check whether etcd uses its data")
	})
	assert.NoFileExists(t, l.marker())
}

func TestMarkerMakesOtherSubcommandsExitWith75(t *testing.T) {
	l := layout{manifest.DataDir{Dir: t.TempDir()}}
	require.NoError(t, rebuildRecord{}.write(l.marker()))
	start := fakeStartFlag(t, l.Dir)
	withCluster(t, func(t *testing.T, f *fixture) {
		for _, args := range []string{"join m4", "join --archive-cluster 1 m4", "init m4", "abort m4", "plan m4", "replace m2 m4"} {
			f.expect(75, args+" "+newURL+start)
			assert.Contains(t, f.stderr.String(), l.marker())
		}
	})
}

func TestJoinThatBeganBeforeMarkerCannotStartEtcd(t *testing.T) {
	l, started := layout{manifest.DataDir{Dir: t.TempDir()}}, errors.New("started")
	config, err := excludingRebuild(member.Config{DataDir: l.DataDir, Start: func(context.Context, member.StartSpec) error { return started }})
	require.NoError(t, err)
	require.ErrorIs(t, config.Start(t.Context(), member.StartSpec{}), started)
	require.NoError(t, rebuildRecord{}.write(l.marker()))
	assert.Equal(t, exitRetry, exitCode(config.Start(t.Context(), member.StartSpec{})))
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

func TestArchiveClusterRefusesSuccessorWithoutQuorum(t *testing.T) {
	err := new(dataHost).checkSuccessor(t.Context(), cluster.Snapshot{ClusterID: 2, NoQuorum: true}, 1)
	require.ErrorIs(t, err, cluster.ErrNoQuorum)
	assert.Equal(t, exitRetry, exitCode(withState(err, nothingChanged)))
}

func TestRebuildWaitsForLockOfOtherRun(t *testing.T) {
	dir, err := os.Open(t.TempDir())
	require.NoError(t, err)
	defer dir.Close()
	require.True(t, tryLock(dir))
	start := fakeStartFlag(t, dir.Name())
	withCluster(t, func(t *testing.T, f *fixture) {
		f.expect(75, "rebuild --timeout 1m m4 "+newURL+start)
		assert.Equal(t, 1, strings.Count(f.stderr.String(), "another rebuild"))
	})
}

func TestOnlyKnownErrorsCountAsMissingQuorum(t *testing.T) {
	unavailable := func(text string) error { return status.Error(codes.Unavailable, text) }
	for want, errs := range map[verdict][]error{
		hasLeader:  {nil, rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCPermissionDenied},
		noLeader:   {rpctypes.ErrGRPCNoLeader, rpctypes.ErrGRPCNotSupportedForLearner, unavailable("etcdserver: rpc not supported for learner")},
		noResponse: {context.DeadlineExceeded, unavailable("dial tcp 10.0.0.1:2379: connect: no route to host")},
		unchecked:  {errors.New("new"), unavailable("error reading server preface: EOF"), unavailable("remote error: tls: bad certificate")},
	} {
		for _, err := range errs {
			assert.Equal(t, want, verdictOf(err), "%v", err)
		}
	}
}

func TestMemberWithoutUsableClientURLIsCheckedAtThisHostsPort(t *testing.T) {
	for recorded, want := range map[string]string{
		"": "https://[fd00::2]:4001", "http://localhost:2379": "https://[fd00::2]:4001", "http://b.test:2379": "http://b.test:2379",
	} {
		m := cluster.Member{PeerURLs: []string{"http://[fd00::2]:2380"}, ClientURLs: strings.Fields(recorded)}
		assert.Equal(t, []string{want}, likelyClientURLs(m, []string{"https://a.test:4001"}))
	}
}

func TestSnapshotWithChangedByteIsRefused(t *testing.T) {
	content := strings.Repeat("a", 4096)
	sum := sha256.Sum256([]byte(content))
	_, err := verifySnapshot(writeFile(t, t.TempDir(), "intact", content+string(sum[:])))
	require.NoError(t, err)
	_, err = verifySnapshot(writeFile(t, t.TempDir(), "changed", "b"+content[1:]+string(sum[:])))
	require.ErrorContains(t, err, "wrong checksum")
}

func TestRevisionAndKeysAreReadFromDatabaseWithSeveralLevels(t *testing.T) {
	const writes, keys = 30_000, 700
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	require.NoError(t, err)
	require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucket([]byte("key"))
		for i := uint64(1); i <= writes && err == nil; i++ {
			value, _ := proto.Marshal(&mvccpb.KeyValue{Key: fmt.Append(nil, i%keys)})
			err = bucket.Put(append(binary.BigEndian.AppendUint64(nil, i), "_00000000"...), value)
		}
		return err
	}))
	require.NoError(t, db.Close())
	read, err := manifest.Spec{}.StaticPod("").HostFile.(hostfile.Restorable).ReadDatabase(path)
	require.NoError(t, err)
	assert.EqualValues(t, writes, read.Revision)
	count, err := countKeys(path)
	require.NoError(t, err)
	assert.Equal(t, keys, count)
}

func TestPrintedWordsStayTextInShell(t *testing.T) {
	for _, text := range []string{"/etc/etcd.yaml", "http://[::1]:2379", "it's $HOME\n"} {
		out, err := exec.Command("sh", "-c", "printf %s "+shellWord(text)).Output()
		require.NoError(t, err)
		assert.Equal(t, text, string(out))
	}
}

func TestServerThatStopsDuringRequestCountsAsDown(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	go func() {
		if connection, err := listener.Accept(); err == nil {
			_ = listener.Close()
			_ = connection.Close()
		}
	}()
	f := new(dataHost).probeURL(t.Context(), "http://"+listener.Addr().String())
	assert.Equal(t, noResponse, f.verdict, "%v", f.err)
}

func TestDroppedMemberWithUnreadableClusterIDCausesWarning(t *testing.T) {
	grown := cluster.DataInfo{ClusterID: 7, MemberID: 1, Members: []cluster.Member{{ID: 1}, {ID: 2}}}
	for f, want := range map[finding]string{
		{verdict: unchecked, err: errors.New("bad certificate")}: "cannot check.*bad certificate",
		{verdict: hasLeader}:               "cannot check.*login",
		{verdict: hasLeader, clusterID: 7}: "^$",
		{verdict: noLeader}:                "^$",
		{verdict: noResponse}:              "^$",
	} {
		warning, err := checkDroppedMember(f, grown)
		require.NoError(t, err)
		assert.Regexp(t, want, warning)
	}
}
