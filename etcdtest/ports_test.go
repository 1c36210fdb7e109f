package etcdtest

import (
	"context"
	"net"
	"os/exec"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPortsCannotBeReservedTwice(t *testing.T) {
	held := map[int]bool{}
	for range 50 {
		p, err := reservePorts("127.0.0.1")
		require.NoError(t, err)
		defer p.release()
		for i := range usablePorts {
			assert.False(t, held[p.first+i])
			held[p.first+i] = true
		}
		lis, err := net.Listen("tcp", p.addr(0))
		require.NoError(t, err, "the owner must be able to listen on a reserved port")
		lis.Close()
		_, err = tryPorts(p.host, p.first-1)
		assert.Error(t, err, "a reserved block must not be reserved again")
	}
}

func TestReservedPortBlockIsUnavailableOnOtherLoopbackAddresses(t *testing.T) {
	p, err := reservePorts("127.0.0.1")
	require.NoError(t, err)
	defer p.release()
	for _, host := range []string{"127.0.0.2", "::1"} {
		_, err := tryPorts(host, p.first-1)
		assert.Error(t, err, host)
	}
}

// Between fork and exec, a child process holds copies of all listening sockets.
func TestUnlistenFreesPortWhileProcessesStart(t *testing.T) {
	p, err := reservePorts("127.0.0.1")
	require.NoError(t, err)
	defer p.release()
	var starting sync.WaitGroup
	defer starting.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 2 {
		starting.Go(func() {
			for ctx.Err() == nil {
				_ = exec.Command("true").Run()
			}
		})
	}
	for range 500 {
		lis, err := net.Listen("tcp", p.addr(0))
		require.NoError(t, err)
		require.NoError(t, unlisten(lis))

		lis, err = net.Listen("tcp", p.addr(0))
		require.NoError(t, err)
		require.NoError(t, lis.Close()) // a plain Close, as in an embedded etcd
		awaitFree(p.addr(0))
	}
}

func TestPortBlockIsSkippedIfOnePortIsInUse(t *testing.T) {
	p, err := reservePorts("127.0.0.1")
	require.NoError(t, err)
	lis, err := net.Listen("tcp", p.addr(2))
	require.NoError(t, err)
	defer lis.Close()
	p.release()
	_, err = tryPorts(p.host, p.first-1)
	assert.Error(t, err)
}
