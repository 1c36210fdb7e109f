package etcdtest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
	"time"
)

// Ports are reserved in blocks below the kernel's ephemeral range (32768 and up on Linux).
// Otherwise an outgoing connection could take the port of a stopped server.
//
// A test owns a block while it listens on the first port, the guard. Unlike a lock file, this works
// across users and containers, and the kernel frees the block when its owner dies. The other ports
// of the block are checked once, in case an unrelated program uses them.
//
// The guard is on 127.0.0.1 for every host. Otherwise two tests could own one block, and collide if a
// server also listens on 127.0.0.1, on "localhost" or on all addresses.
const (
	firstPort   = 12000
	portBlock   = 8
	portBlocks  = 1000
	usablePorts = portBlock - 1
)

// ports is a block of free loopback ports held for one server.
type ports struct {
	guard net.Listener
	host  string
	first int
}

func reservePorts(host string) (*ports, error) {
	start := rand.IntN(portBlocks)
	var last error
	for i := range portBlocks {
		p, err := tryPorts(host, firstPort+(start+i)%portBlocks*portBlock)
		if err == nil {
			return p, nil
		}
		last = err
	}
	return nil, fmt.Errorf("etcdtest: no free block of ports at %s: %w", host, last)
}

func tryPorts(host string, base int) (*ports, error) {
	p := &ports{host: host, first: base + 1}
	guard, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(base)))
	if err != nil {
		return nil, err
	}
	for i := range usablePorts {
		l, err := net.Listen("tcp", p.addr(i))
		if err != nil {
			return nil, errors.Join(err, unlisten(guard))
		}
		if err := unlisten(l); err != nil {
			return nil, errors.Join(err, unlisten(guard))
		}
	}
	p.guard = guard
	return p, nil
}

// addr is the i-th address of the block.
func (p *ports) addr(i int) string { return net.JoinHostPort(p.host, strconv.Itoa(p.first+i)) }

// release frees the block. All listeners on its ports must be closed first.
func (p *ports) release() { _ = unlisten(p.guard) }

// unlisten closes a listener and frees its port immediately. Close alone is not enough while a
// child process is starting, because the child holds copies of all sockets until its exec
// completes.
func unlisten(l net.Listener) error {
	if raw, err := l.(*net.TCPListener).SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = syscall.Shutdown(int(fd), syscall.SHUT_RD) // affects all copies; only Linux supports it for listeners
		})
	}
	return l.Close()
}

// awaitFree waits until addr is free after a plain Close, as in an embedded etcd. A starting child
// process can keep the port open for a moment.
func awaitFree(addr string) {
	for deadline := time.Now().Add(portFreeTimeout); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if lis, err := net.Listen("tcp", addr); err == nil {
			_ = unlisten(lis)
			return
		}
	}
}

const portFreeTimeout = 5 * time.Second
