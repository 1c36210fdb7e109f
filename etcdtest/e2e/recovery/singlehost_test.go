package recovery_test

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// docs/reference/limits.md describes this case.
func TestJoinReportsSecondClusterAfterRestoreOnSingleHostAndLeavesItServing(t *testing.T) {
	r := newRestorable(t, toolsRelease, 3)
	restored, others := r.Servers()[2], r.Servers()[:2]
	snapshot, alone := r.saveSnapshot(), restored.Name+"="+restored.PeerURL
	restored.Kill()
	require.NoError(t, os.RemoveAll(restored.Dir))
	r.runTool(restored, snapshot, "--initial-cluster", alone)
	require.NoError(t, restored.StartArgs(alone))
	second, original := r.ClientFor(restored), r.ClientFor(others...)
	r.requireKeysAt(second)
	r.requireKeysAt(original)

	onlyOriginal := cluster.NewClient(original, cluster.ClientConfig{})
	t.Cleanup(onlyOriginal.Close)
	for want, client := range map[error]cluster.Client{member.ErrForeignData: onlyOriginal, cluster.ErrWrongCluster: r.client()} {
		config := kit.Config(t, restored)
		kit.OnDisk(restored)(&config)
		config.Rejoin = true
		joiner, err := learner.NewJoiner(client, restored.Name, config)
		require.NoError(t, err)
		_, err = joiner.Join(kit.Within(t, time.Minute), restored.PeerURL)
		kit.RequireUnchangedError(t, err, want)
	}

	r.eventually(func(ctx context.Context) error {
		_, err := second.Put(ctx, "saved/later", "")
		return err
	})
	require.EqualValues(t, savedKeys+1, r.keysAt(second))
	r.requireKeysAt(original)
}
