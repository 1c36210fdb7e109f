package etcdtest

import (
	"errors"
	"net"
	"syscall"
	"time"
)

// A linkListener is the link's listener. Its state decides what happens to new connections.
type linkListener struct {
	state   listenerState
	lis     net.Listener
	fillers []net.Conn
}

type listenerState int

const (
	refusing  listenerState = iota // connections are refused
	accepting                      // connections are accepted
	full                           // the accept queue is full, so connection attempts hang
)

func (m mode) listenerState() listenerState {
	switch m {
	case refuse:
		return refusing
	case drop:
		return full
	default:
		return accepting
	}
}

// isClosed reports whether the link was closed.
func (l *Link) isClosed() bool { return l.ctx.Err() != nil }

// setListenerState changes the state of the listener. The port is reserved, so it can always be
// reopened. The caller holds the lock.
func (l *Link) setListenerState(to listenerState) error {
	if l.isClosed() || l.listener.state == to {
		return nil
	}
	l.listener.close()
	if to == refusing {
		return nil
	}
	lis, err := net.Listen("tcp", l.addr)
	if err != nil {
		return err
	}
	l.listener = linkListener{state: to, lis: lis}
	if to == full {
		return l.listener.fill()
	}
	l.wg.Go(func() { l.accept(lis) })
	return nil
}

func (d *linkListener) close() {
	if d.lis != nil {
		_ = unlisten(d.lis)
	}
	for _, conn := range d.fillers {
		_ = conn.Close()
	}
	*d = linkListener{}
}

// fill fills the kernel's accept queue, so that the kernel ignores further SYN packets.
func (d *linkListener) fill() error {
	if err := minimiseBacklog(d.lis.(*net.TCPListener)); err != nil {
		return err
	}
	for range maxFillers {
		conn, _ := net.DialTimeout("tcp", d.lis.Addr().String(), fillTimeout)
		if conn == nil { // the queue is full
			return nil
		}
		d.fillers = append(d.fillers, conn)
	}
	return errors.New("cannot drop connections on this system, because the kernel ignores the listen backlog")
}

const (
	maxFillers  = 64
	fillTimeout = 100 * time.Millisecond
)

// minimiseBacklog minimises the accept queue by calling listen again with a backlog of 0.
func minimiseBacklog(lis *net.TCPListener) error {
	raw, err := lis.SyscallConn()
	if err != nil {
		return err
	}
	var listenErr error
	err = raw.Control(func(fd uintptr) { listenErr = syscall.Listen(int(fd), 0) })
	return errors.Join(err, listenErr)
}
