package manifest_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// No host has the listen address. A child process shares this program's network, and a supervisor may have another.
func TestRejoinWithoutListenAddressKeepsVoterOnlyIfEtcdSharesThisNetwork(t *testing.T) {
	const peerURL = "http://127.0.0.4:23480"
	for _, asChild := range []bool{true, false} {
		dir := t.TempDir()
		spec := manifest.Spec{Version: version.MustParse("3.7.5"), DataDir: t.TempDir()}
		spec.ListenPeerURLs, spec.ListenClientURLs = []string{"http://192.0.2.3:23480"}, []string{"http://192.0.2.3:23479"}
		config := spec.ConfigFile(filepath.Join(dir, "etcd.yaml"), func(context.Context, bool) error { return nil }, nil)
		if asChild {
			require.NoError(t, os.Symlink("/bin/true", filepath.Join(dir, "etcd")))
			config = spec.Process(filepath.Join(dir, "etcd.yaml"), &manifest.Process{Program: filepath.Join(dir, "etcd")})
		}
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New("http://127.0.0.2:23480", "http://127.0.0.3:23480", peerURL)
			old := c.Members()[2]
			host, render := c.HostOf(old.ID), config.Start
			c.Kill(old.ID)
			host.Wipe()
			config.Stop, config.DataDir, config.Exited, config.Rejoin = host.Stop, host, nil, true
			config.Start = func(ctx context.Context, s member.StartSpec) error {
				return errors.Join(render(ctx, s), host.Start(ctx, s))
			}
			j, err := learner.NewJoiner(wrap.Networked{Cluster: c}, old.Name, config)
			require.NoError(t, err)
			_, err = j.Join(t.Context(), peerURL)
			if !asChild {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, member.ErrAddress)
			assert.ErrorContains(t, err, "this host lacks etcd's listen address 192.0.2.3")
			assert.True(t, member.Retryable(err))
			assert.Zero(t, c.Count(clustertest.OpRemove))
		})
	}
}
