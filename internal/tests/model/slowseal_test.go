package model

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// slowSeal is a host's file whose checks are slow, as systemctl is on a busy host.
type slowSeal struct {
	hostfile.File
	sealed *atomic.Bool
}

func (s slowSeal) Seal(ctx context.Context, m cluster.Member, server hostfile.Server) error {
	time.Sleep(400 * time.Millisecond)
	err := s.File.Seal(ctx, m, server)
	s.sealed.Store(err == nil)
	return err
}

func TestEveryPromotionFollowsSealThatOutlastsPromotionCheck(t *testing.T) {
	forEntryPoints(t, allEntryPoints(), func(t *testing.T, join entryPoint) {
		c, dir := threeVoters(), t.TempDir()
		spec := manifest.Spec{
			Version: version.MustParse("3.6.16"), DataDir: filepath.Join(dir, "data"),
			ListenPeerURLs: []string{"http://0.0.0.0:2380"}, ListenClientURLs: []string{"http://0.0.0.0:2379"},
		}
		config := spec.ConfigFile(filepath.Join(dir, "etcd.yaml"), func(context.Context, bool) error { return nil }, nil)
		writeFile := config.Start
		config.Start = func(ctx context.Context, s member.StartSpec) error {
			return errors.Join(writeFile(t.Context(), s), c.Start(ctx, s)) // with ctx, that hook would offer its own file
		}
		config.DataDir = c.Host(newURL)
		var sealed atomic.Bool
		config.HostFile = slowSeal{config.HostFile, &sealed}
		c.FaultAll(clustertest.OpPromote, clustertest.Fault{OnCall: func() { assert.True(t, sealed.Load()) }})

		require.NoError(t, join(within(t, time.Minute), newProgram(t, c, config)))
		assert.NotZero(t, c.Count(clustertest.OpPromote))
	})
}
