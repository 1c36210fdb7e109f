package compat_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

const (
	blankLogCluster cluster.ID = 0xcdf818194e3a8c32
	blankLogPath               = "member/wal/0000000000000000-0000000000000000.wal"
	blankLogFormat             = "%s has %d bytes: %x and zeros\n"
)

// callingLeader returns a leader on loopback that dials peerURL until the test ends.
func callingLeader(t *testing.T, peerURL string) cluster.Member {
	paths := http.NewServeMux()
	paths.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"etcdcluster":"3.7.0"}`) })
	server := httptest.NewServer(paths)
	t.Cleanup(server.Close)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, peerURL+"/raft", nil)
	require.NoError(t, err)
	request.Header.Set("X-Server-From", "1")
	request.Header.Set("X-Etcd-Cluster-ID", blankLogCluster.String())
	request.Header.Set("X-PeerURLs", server.URL)
	go func() {
		for ; request.Context().Err() == nil; time.Sleep(10 * time.Millisecond) {
			if response, err := server.Client().Do(request); err == nil {
				_ = response.Body.Close()
			}
		}
	}()
	return cluster.Member{ID: 1, Name: "cp-1", PeerURLs: []string{server.URL}}
}

// writtenBlankLog describes the log that the Start hook of a pod writes for startedMember.
func writtenBlankLog(t *testing.T) []byte {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, free.Close())
	own := cluster.Member{ID: startedMember.ID, PeerURLs: []string{"http://" + free.Addr().String()}, Learner: true}
	leader := callingLeader(t, own.PeerURLs[0])
	ctx := hostfile.With(t.Context(), func(c *hostfile.StartCall) {
		c.NewLearner = &hostfile.NewLearner{Leader: leader.ID, Voters: []cluster.ID{leader.ID}}
		c.NewLearner.ReadAgain = func(context.Context) (cluster.Member, error) { return own, nil }
	})
	dir := t.TempDir()
	spec := specIn(dir)
	require.NoError(t, os.Mkdir(spec.DataDir, 0o700))
	require.NoError(t, spec.StaticPod(filepath.Join(dir, "etcd.yaml")).Start(ctx, member.StartSpec{
		Name: "cp-2", MemberID: own.ID, ClusterID: blankLogCluster, PeerURLs: own.PeerURLs, Members: []cluster.Member{leader, own},
		InitialCluster: "cp-1=" + leader.PeerURLs[0] + ",cp-2=" + own.PeerURLs[0],
	}))
	log, err := os.ReadFile(filepath.Join(spec.DataDir, blankLogPath))
	require.NoError(t, err)
	return fmt.Appendf(nil, blankLogFormat, blankLogPath, len(log), bytes.TrimRight(log, "\x00"))
}

// A log that is not recognised would count as the intact data of its member.
func TestBlankLogOfEachLibraryVersionIsRecognisedAndCurrentOneIsRecorded(t *testing.T) {
	current, isRecorded := writtenBlankLog(t), false
	forEachVersion(t, "blank-log.txt", func() []byte { return current }, func(t *testing.T, recorded []byte) {
		isRecorded = isRecorded || bytes.Equal(recorded, current)
		var path string
		var size int64
		var records []byte
		_, err := fmt.Sscanf(string(recorded), blankLogFormat, &path, &size, &records)
		require.NoError(t, err)
		dir := manifest.DataDir{Dir: t.TempDir()}
		path = filepath.Join(dir.Dir, path)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, records, 0o600))
		require.NoError(t, os.Truncate(path, size))

		data, err := dir.Inspect(t.Context())
		require.NoError(t, err)
		assert.Equal(t, []cluster.ID{blankLogCluster, startedMember.ID}, []cluster.ID{data.ClusterID, data.MemberID})
		assert.True(t, carry.Get(data).Blank)
	})
	assert.True(t, isRecorded, "the blank log has changed, so record it:\n%s", current)
}
