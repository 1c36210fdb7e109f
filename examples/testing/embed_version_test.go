package main

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/examples/internal/lateversion"
)

func TestEmbeddedFounderWaitsForLateClusterVersion(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	first := newEmbeddedServer(t, "node-1")
	time.AfterFunc(2*time.Second, lateversion.Hold(ctx, first.config))
	require.NoError(t, first.found(ctx))
	require.NotNil(t, first.etcd.Server.ClusterVersion())
}
