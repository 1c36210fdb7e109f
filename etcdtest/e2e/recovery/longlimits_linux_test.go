package recovery_test

import (
	"math"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/version"
)

// These durations need a real client, process or directory. internal/tests/model has all others.
func TestJoinAndReplaceInPlaceSucceedWithEachLongLimit(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	for _, limit := range []time.Duration{24 * time.Hour, 100 * 365 * 24 * time.Hour, math.MaxInt64} {
		t.Run(limit.String(), func(t *testing.T) {
			c := kit.StartSlow(t, 2, etcdtest.WithArgs("--bcrypt-cost=4"))
			kit.RootClient(t, c, c.Servers()...)
			client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: c.Endpoints(), Username: "root", Password: "secret of root", LoginTimeout: limit})
			require.NoError(t, err)
			defer client.Close()
			s, dir := c.NewServer("new"), t.TempDir()
			spec := manifest.Spec{
				Version: version.MustParse(kit.NewestRelease), DataDir: s.Dir,
				AdvertiseClientURLs: []string{s.ClientURL}, ListenClientURLs: []string{s.ClientURL}, MetricsURLs: []string{s.MetricsURL},
			}
			etcd := &manifest.Process{Program: etcdtest.Binary(t, kit.NewestRelease), Log: filepath.Join(dir, "log"), StopWithin: limit}
			defer func() { assert.NoError(t, etcd.Stop(kit.Within(t, time.Minute))) }()
			config := spec.Process(filepath.Join(dir, "etcd.yaml"), etcd)
			config.DataDir, config.ReadWithin, config.Rejoin = manifest.DataDir{Dir: s.Dir, Release: limit}, limit, true
			joiner, err := learner.NewJoiner(client, s.Name, config)
			require.NoError(t, err)

			joined, err := joiner.Join(kit.Within(t, time.Minute), s.PeerURL)
			require.NoError(t, err)
			_, err = joiner.Replace(kit.Within(t, time.Minute), joined.Member.ID, s.PeerURL)
			require.NoError(t, err)
		})
	}
}
