package rebuild

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/examples/etcdjoin/internal/exitcode"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestJoinThatBeganBeforeMarkerCannotStartEtcd(t *testing.T) {
	l, started := layout{manifest.DataDir{Dir: t.TempDir()}}, errors.New("started")
	config, err := Exclude(member.Config{DataDir: l.DataDir, Start: func(context.Context, member.StartSpec) error { return started }})
	require.NoError(t, err)
	require.ErrorIs(t, config.Start(t.Context(), member.StartSpec{}), started)
	require.NoError(t, rebuildRecord{}.write(l.marker()))
	var exit exitcode.Error
	require.ErrorAs(t, config.Start(t.Context(), member.StartSpec{}), &exit)
	assert.Equal(t, exitcode.Retry, exit.Code)
}
