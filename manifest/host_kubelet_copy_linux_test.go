package manifest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/member"
)

func TestNewMemberIsRefusedIfKubeletRunsOriginalOfItsPodFile(t *testing.T) {
	former := usualPodDir
	defer func() { usualPodDir = former }()
	usualPodDir = t.TempDir()
	spec, original, copied := hookSpec(t), filepath.Join(usualPodDir, "etcd.yaml"), filepath.Join(t.TempDir(), "etcd.yaml")
	require.NoError(t, spec.StaticPod(copied).Start(t.Context(), startOf(twoMembers)))
	check := func(path, refusal, situation string) {
		existing, err := ExistingPod(path)
		require.NoError(t, err)
		for _, config := range []member.Config{existing, spec.StaticPod(path)} {
			if err := config.MayAdd(t.Context(), joiner); refusal == "" {
				assert.NoError(t, err, situation)
			} else {
				assert.ErrorContains(t, err, refusal, situation)
			}
		}
	}
	check(copied, "", "the kubelet watches another directory")

	require.NoError(t, os.Symlink(copied, original))
	check(copied, "", "the kubelet follows a link")
	require.NoError(t, os.Remove(original))

	require.NoError(t, hookSpec(t).StaticPod(original).Start(t.Context(), startOf(twoMembers)))
	check(copied, "", "the pod there has other data")

	require.NoError(t, os.WriteFile(original, []byte(read(t, copied)), 0o600))
	check(copied, copied+" seems to be a copy, because "+original, "the copy")
	check(original, "", "the original")

	link := filepath.Join(t.TempDir(), "manifests")
	require.NoError(t, os.Symlink(usualPodDir, link))
	check(filepath.Join(link, "etcd.yaml"), "", "another path of the original")
}
