package manifest

import (
	"context"
	"encoding/binary"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestEnsureAdvisesMovingDataAwayOnlyIfEtcdExitsAndListsNoMember(t *testing.T) {
	for _, exits := range []bool{true, false} {
		for _, empty := range []bool{true, false} {
			h := newFounderHost(t, "config file")
			ctx, cancel := context.WithCancel(t.Context())
			start := h.config.Start
			h.config.Start = func(ctx context.Context, s member.StartSpec) error {
				err := start(ctx, s)
				if h.healthy.Store(false); empty {
					keepOnlyIDs(t, filepath.Join(h.spec.DataDir, someWAL))
				}
				return err
			}
			h.config.Exited = func(ctx context.Context) *cluster.ExitError {
				exit := afterEachStart(&cluster.ExitError{Code: 1})(ctx)
				if exit != nil && !exits {
					cancel()
					return nil
				}
				return exit
			}
			_, err := h.ensure(ctx)
			cancel()
			require.Error(t, err)
			assert.Equal(t, exits && empty, strings.Contains(err.Error(), "Next: first stop etcd and move its data away"), err)
		}
	}
}

// Before the first write, such data has no applied index.
func TestFounderWhoseLogListsItIsNotAdvisedToMoveItsData(t *testing.T) {
	dir := dirWithFiles(t, map[string][]byte{database: fixture(t, "refused-3.5.16.db.gz")})
	writeFoundersLog(t, dir, "token")
	assert.False(t, listsNoMember(t.Context(), DataDir{Dir: dir}))
}

// keepOnlyIDs cuts a log of writeFoundersLog after its checksum and its metadata.
func keepOnlyIDs(t *testing.T, path string) {
	log, err := os.ReadFile(path)
	require.NoError(t, err)
	end := 0
	for range 2 {
		end += 8 + int(binary.LittleEndian.Uint64(log[end:]))
	}
	require.NoError(t, os.Truncate(path, int64(end)))
}

// The supervisor starts etcd once more with its old flags, just before the file changes.
func TestEnsureWithRejoinFoundsIfOldServerCreatesUnusedClusterDuringFirstStart(t *testing.T) {
	h := newFounderHost(t, "existing pod")
	h.config.Rejoin = true
	h.config.StopMember = func(context.Context, member.StartSpec) error { return nil }
	start, starts := h.config.Start, 0
	h.config.Start = func(ctx context.Context, s member.StartSpec) error {
		err := start(ctx, s)
		if starts++; starts == 1 {
			writeLogOf(t, h.spec.DataDir, "", "http://localhost:2380")
		}
		return err
	}
	founded, err := h.ensure(t.Context())
	require.NoError(t, err)
	assert.True(t, founded)
	assert.Equal(t, existing, h.file().state)
}

// lateDataDir shows the data only after some reads, as a cached view of a volume does.
type lateDataDir struct {
	member.DataDir
	emptyReads *int
}

func (d lateDataDir) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	*d.emptyReads--
	if *d.emptyReads >= 0 {
		return cluster.DataInfo{Kind: cluster.DataEmpty}, nil
	}
	return d.DataDir.Inspect(ctx)
}

func TestEnsureWaitsWithoutWarningIfOwnDataDirShowsDataLate(t *testing.T) {
	h := newFounderHost(t, "config file")
	emptyReads := 20
	h.config.DataDir = lateDataDir{h.config.DataDir, &emptyReads}
	h.config.Observe = func(e member.Event) { assert.NotEqual(t, member.Warned, e.Kind, e.Text) }
	h.serveMetrics(t, func(w http.ResponseWriter, _ *http.Request) { writeServerIDs(w, h.file().memberID) })
	founded, err := h.ensure(t.Context())
	require.NoError(t, err)
	assert.True(t, founded)
}

// etcd runs in a container that has a volume at the path of the data. docs/reference/limits.md has this case.
func TestEnsureWaitsUntilItsContextEndsIfFounderUsesAnotherDataPath(t *testing.T) {
	h, volume := newFounderHost(t, "config file"), filepath.Join(t.TempDir(), "volume")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ready, checks := h.config, 0
	h.serveMetrics(t, func(w http.ResponseWriter, _ *http.Request) { writeServerIDs(w, h.file().memberID) })
	h.config.Start = func(ctx context.Context, start member.StartSpec) error {
		return errors.Join(ready.Start(ctx, start), os.Rename(h.spec.DataDir, volume))
	}
	h.config.Exited = func(context.Context) *cluster.ExitError {
		if checks++; checks == 5 {
			cancel()
		}
		return nil
	}
	_, err := h.ensure(ctx)
	require.ErrorContains(t, err, "does not serve clients")
	require.Equal(t, "new", h.file().state)

	require.NoError(t, os.Symlink(volume, h.spec.DataDir))
	h.config.Start, h.config.Exited = ready.Start, nil
	_, err = h.ensure(t.Context())
	require.NoError(t, err)
	assert.Equal(t, []string{"new", existing}, h.states)
}
