package model

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// dataOfServerWith returns a data directory whose database a process with that config file has opened.
func dataOfServerWith(t *testing.T, configFile string) string {
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "member/snap"), 0o700))
	database, err := os.Create(filepath.Join(dir, "member/snap/db"))
	require.NoError(t, err)
	defer database.Close()
	server := exec.Command("/bin/sh", "-c", "read line", "etcd", "--config-file="+configFile)
	server.Path = filepath.Join(t.TempDir(), "etcd") // the name of the process
	require.NoError(t, os.Symlink("/bin/sh", server.Path))
	server.ExtraFiles = []*os.File{database}
	input, err := server.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, server.Start())
	t.Cleanup(func() { _, _ = input.Close(), server.Wait() }) // the shell fails at the end of its input
	return dir
}

// All faults that the hooks report as an unsafe next start take the same path. This one needs no root.
func TestEveryPromotionIsRefusedOnlyIfServerRunsWithOtherConfigFile(t *testing.T) {
	for _, serverReads := range []string{"etcd.yaml", "other.yaml"} {
		forEntryPoints(t, allEntryPoints(), func(t *testing.T, join entryPoint) {
			c, dir := threeVoters(), t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(dir, "other.yaml"), nil, 0o600))
			spec := manifest.Spec{
				Version: version.MustParse("3.6.16"), DataDir: dataOfServerWith(t, filepath.Join(dir, serverReads)),
				ListenPeerURLs: []string{"http://0.0.0.0:2380"}, ListenClientURLs: []string{"http://0.0.0.0:2379"},
			}
			config := spec.ConfigFile(filepath.Join(dir, "etcd.yaml"), func(context.Context, bool) error { return nil }, nil)
			writeFile := config.Start
			config.Start = func(ctx context.Context, s member.StartSpec) error {
				return errors.Join(writeFile(ctx, s), c.Start(ctx, s))
			}
			config.DataDir = c.Host(newURL)
			var reported error // a Promoter reports its failure, and continues
			config.Observe = func(e member.Event) { reported = errors.Join(reported, e.Err) }

			err := join(within(t, time.Minute), newProgram(t, c, config))
			isVoter := slices.ContainsFunc(c.Members(), func(m cluster.Member) bool { return m.ID == newID && !m.Learner })
			if serverReads == "etcd.yaml" {
				require.NoError(t, err)
				assert.True(t, isVoter)
				return
			}
			assert.False(t, isVoter)
			require.ErrorIs(t, errors.Join(err, reported), member.ErrHook)
			assert.ErrorContains(t, errors.Join(err, reported), "etcd runs with the config file")
		})
	}
}
