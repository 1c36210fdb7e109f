package portcheck

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
)

func TestOccupiedPortIsFaultOnlyIfStartLeavesItOccupied(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer other.Close()
	s := Server{ListenMetrics: []string{"http://" + other.Addr().String()}}

	faults := finding.Faults(s.TryListeners(t.Context(), nil, true))
	require.Len(t, faults, 1)
	assert.ErrorIs(t, faults[0], syscall.EADDRINUSE)

	assert.NoError(t, s.TryListeners(t.Context(), []Server{s}, true), "the former server holds the port")
	assert.NoError(t, s.TryListeners(t.Context(), nil, false), "etcd may have another network namespace")
}
