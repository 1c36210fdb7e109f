package manifest

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestPodWithFixedUIDIsRefusedExceptForStartOfVoter(t *testing.T) {
	const fixed = "has a fixed metadata.uid"
	spec, start, path := hookSpec(t), startOf(""), filepath.Join(t.TempDir(), "etcd.yaml")
	spec.Pod.Patch = func(pod []byte) ([]byte, error) {
		return bytes.Replace(pod, []byte("\nmetadata:\n"), []byte("\nmetadata:\n  uid: fixed\n"), 1), nil
	}
	start.Restart = true
	withData(t, spec)
	require.NoError(t, spec.StaticPod(path).Start(t.Context(), start))
	existing, err := ExistingPod(path)
	require.NoError(t, err)

	for _, config := range []member.Config{spec.StaticPod(path), existing} {
		require.ErrorContains(t, config.MayAdd(t.Context(), joiner), fixed)
		restart := hostfile.With(t.Context(), func(c *hostfile.Call) { c.InRestart = true })
		require.ErrorContains(t, config.HostFile.CheckRestart(restart, hostfile.StartSpec(start), true), fixed)
		warned, _, err := startByJoin(t, config, start)
		require.NoError(t, err)
		assert.Contains(t, warned, fixed)
	}
}
