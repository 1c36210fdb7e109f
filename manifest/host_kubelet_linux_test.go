package manifest

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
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

func TestMayAddWarnsOnlyOfFilesOutsideVolumesOfPod(t *testing.T) {
	dir := t.TempDir()
	for link, target := range map[string]string{"current": "v1", "mounted": "/pki/v1", "outside": "../archive/v1"} {
		require.NoError(t, os.Symlink(target, filepath.Join(dir, link)))
	}
	for file, missing := range map[string]string{
		"/other/v1": "/other/v1", "/pki/outside": "/archive/v1", "/pki/v1": "", "/pki/current": "", "/pki/mounted": "", "/single": "",
	} {
		for name, value := range map[string]string{"peer-crl-file": file, "auth-token": "jwt,sign-method=RS256,priv-key=" + file} {
			spec := hookSpec(t)
			spec.Settings = map[string]string{name: value}
			spec.Pod.Volumes = []Volume{
				{Name: "pki", HostPath: dir, MountPath: "/pki"},
				{Name: "single", HostPath: filepath.Join(dir, "outside"), MountPath: "/single", Type: "File"},
			}
			config := spec.StaticPod(filepath.Join(t.TempDir(), "etcd.yaml"))
			warned := warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) })
			assert.Equal(t, missing != "", strings.Contains(warned, "no volume for "+missing), "%s=%s: %s", name, value, warned)
		}
	}
}
