package manifest

import (
	"context"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// The founder's server runs, so sealing would hide the pod's file and stop it.
func TestEnsureKeepsRunningPodOfClusterThatIsInUseAndFailsIfItIsUnsealed(t *testing.T) {
	for _, state := range []string{"new", existing} {
		h := newFounderHost(t, "existing pod")
		path := h.config.HostFile.(*hostFile).path
		pod := strings.NewReplacer("state=new", "state="+state+"\n    - --listen-peer-urls="+joiner.PeerURLs[0],
			"initial-cluster=", "initial-cluster=cp-1=http://10.0.0.11:2380,").Replace(read(t, path))
		require.NoError(t, os.WriteFile(path, []byte(pod), 0o600))
		writeFoundersLog(t, h.spec.DataDir, "")
		defer lockDatabase(t, h.spec)()

		_, err := h.ensure(t.Context())
		require.ErrorIs(t, err, hostfile.ErrNeedsRestart, state)
		assert.ErrorContains(t, err, "Next: call Restart")
		h.config.SkipSeal = true
		_, err = h.ensure(t.Context())
		require.NoError(t, err, state)
		assert.Equal(t, pod, read(t, path))
		assert.NoFileExists(t, stoppingName(path))
	}
}

// The kubelet stops a pod some time after the Stop hook has returned.
func TestFoundingArchivesDataOnlyIfItIsStillUnusedAtExitOfServer(t *testing.T) {
	for used, want := range map[bool]error{false: nil, true: member.ErrForeignData} {
		synctest.Test(t, func(t *testing.T) {
			spec := hookSpec(t)
			writeFoundersLog(t, spec.DataDir, "")
			exit := lockDatabase(t, spec)
			require.NoError(t, os.WriteFile(spec.dataDir().database(), fixture(t, "refused-3.5.16.db.gz"), 0o600))
			require.True(t, neverUsed(t.Context(), spec.dataDir()))
			stop := func(context.Context) error {
				time.AfterFunc(5*time.Second, func() {
					if used {
						assert.NoError(t, os.WriteFile(spec.dataDir().database(), fixture(t, "used-3.5.16.db.gz"), 0o600))
					}
					exit()
				})
				return nil
			}
			err := first.archiveUnused(t.Context(), member.Config{Rejoin: true, Stop: stop, DataDir: spec.dataDir()}, 0)
			require.ErrorIs(t, err, want)
			assert.Equal(t, used, kind(t, spec.dataDir()) != cluster.DataEmpty)
		})
	}
}

// The founder has joined again with SkipSeal, so its rendered file lists another member.
func TestEnsureKeepsRunningPodThatJoinHasLeftUnsealed(t *testing.T) {
	h, start := newFounderHost(t, "static pod"), startOf(twoMembers)
	start.MemberID, start.ClusterID = foundedIDs(joiner.PeerURLs, "")
	require.NoError(t, h.config.Start(t.Context(), start))
	writeFoundersLog(t, h.spec.DataDir, "")
	defer lockDatabase(t, h.spec)()

	_, err := h.ensure(t.Context())
	require.ErrorIs(t, err, hostfile.ErrNeedsRestart)
	assert.Equal(t, twoMembers, h.file().initialCluster)
	assert.NoFileExists(t, stoppingName(h.config.HostFile.(*hostFile).path))
}

func TestRepeatedEnsureWithChangedSpecKeepsFilesOfFounderAndNamesRestart(t *testing.T) {
	for _, form := range []string{"static pod", "config file", "systemd"} {
		h := newFounderHost(t, form)
		_, err := h.ensure(t.Context())
		require.NoError(t, err)
		file := h.config.HostFile.(*hostFile)
		before := read(t, file.path)
		file.original.Settings = map[string]string{"log-level": "debug"}
		file.rendered = file.rendered.withSpec(file.original)
		file.content = file.rendered
		var warned string
		h.config.Observe = func(e member.Event) { warned += e.Text }

		_, err = h.ensure(t.Context())
		require.NoError(t, err, form)
		assert.Equal(t, before, read(t, file.path), form)
		assert.Regexp(t, `\(log-level\).*until you call Restart`, warned, form)
	}
}
