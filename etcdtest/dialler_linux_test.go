package etcdtest

import (
	"context"
	"net"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The test blocks all lookups of this process, so it must not be parallel.
func TestSlowSourceLookupDoesNotStallOpenConnections(t *testing.T) {
	cluster := Start(t, 1, WithVersion("3.7.5"))
	link := NewLink(t, cluster.Leader().ClientURL)
	link.Cut(OnlyFrom(cluster.Leader()))
	client := cluster.ClientAt(link.URL())
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := client.Get(ctx, "k")
	require.NoError(t, err)

	sockets.mu.Lock()
	defer sockets.mu.Unlock()
	conn, err := net.Dial("tcp", link.Addr())
	require.NoError(t, err)
	defer conn.Close()
	require.Eventually(t, func() bool {
		var stacks strings.Builder
		return pprof.Lookup("goroutine").WriteTo(&stacks, 1) == nil && strings.Contains(stacks.String(), "(*kernelTables).inode")
	}, time.Minute, 10*time.Millisecond, "the link did not begin its lookup")
	_, err = client.Get(ctx, "k")
	require.NoError(t, err)
}
