package manifest_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	etcdversion "github.com/etcdjoin/etcdjoin/version"
)

func TestInterruptedFoundingIsRetryableAndItsRepetitionSucceeds(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	for after := 100 * time.Microsecond; after < 3*time.Second; after *= 2 {
		t.Run(fmt.Sprint("after ", after), func(t *testing.T) { interruptAndRepeatFounding(t, "3.7.5", after) })
	}
}

// interruptAndRepeatFounding cancels a founding after that time. As with systemd, a requested start outlasts the call.
func interruptAndRepeatFounding(t *testing.T, release string, after time.Duration) {
	address, path := etcdtest.Start(t, 0).NewServer("first"), filepath.Join(t.TempDir(), "etcd.yaml")
	spec := manifest.Spec{
		Version: etcdversion.MustParse(release), DataDir: t.TempDir(),
		AdvertiseClientURLs: []string{address.ClientURL}, ListenClientURLs: []string{address.ClientURL}, MetricsURLs: []string{address.MetricsURL},
	}
	etcd, lasting := &manifest.Process{Program: etcdtest.Binary(t, release), EndWithParent: true}, kit.Within(t, 3*time.Minute)
	defer func() { assert.NoError(t, etcd.Stop(lasting)) }()
	config := spec.ConfigFile(path, func(ctx context.Context, _ bool) error {
		return cmp.Or(etcd.Start(lasting, "--config-file="+path), ctx.Err())
	}, etcd.Stop)
	config.Exited, config.Logger = etcd.Exited, slog.New(slog.DiscardHandler)
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: []string{address.ClientURL}})
	require.NoError(t, err)
	defer client.Close()
	founding := manifest.Founding{Name: "first", PeerURLs: []string{address.PeerURL}, Known: client}

	ctx, cancel := context.WithCancel(lasting)
	defer time.AfterFunc(after, cancel).Stop()
	defer cancel()
	if _, err = founding.Ensure(ctx, config); err != nil {
		t.Log("interrupted:", err)
		require.ErrorIs(t, err, context.Canceled)
		assert.True(t, member.Retryable(err), err)
	}
	_, err = founding.Ensure(lasting, config)
	require.NoError(t, err)
}
