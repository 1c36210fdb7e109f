package recovery_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

func TestJoinWithWrappedDataDirStartsOnlyReleaseThatCanReadData(t *testing.T) {
	level.Need(t, level.Large)
	c := kit.StartSlow(t, 3, etcdtest.WithVersion("3.6.18"))
	s := kit.Followers(c)[0]
	require.Eventually(t, func() bool {
		format, _ := manifest.DataDir{Dir: s.Dir}.Format(t.Context())
		return format.Oldest.Minor() == 6
	}, time.Minute, 100*time.Millisecond)
	s.Stop()
	joinDeclaring := func(release string) error {
		_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), c, s, kit.OnDisk(s), func(config *member.Config) {
			config.DataDir, config.ServerVersion = struct{ member.DataDir }{config.DataDir}, version.MustParse(release)
		})
		return err
	}

	require.ErrorIs(t, joinDeclaring("3.5.37"), member.ErrSkew)
	assert.False(t, s.Running())

	require.NoError(t, joinDeclaring("3.6.18"))
	assert.True(t, s.Running())
}
