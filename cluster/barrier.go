package cluster

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
)

// WriteError is the error of a write, with what is known of its way. One that was
// sent, and not answered by the server itself, may still be done: of 32 adds that
// were given up, 17 came after two barriers on other connections, and none of 8 after
// two on its own.
type WriteError struct {
	Sent bool   // false: it never left this host
	Conn string // the connection that it was sent on, as [List]'s
	Err  error
}

func (e *WriteError) Error() string { return e.Err.Error() }
func (e *WriteError) Unwrap() error { return e.Err }

// track finds out which connection carries a call.
type track struct {
	peer     peer.Peer
	attempts atomic.Int32
}

func (t *track) options() []grpc.CallOption {
	return []grpc.CallOption{grpc.Peer(&t.peer), grpc.OnFinish(func(error) { t.attempts.Add(1) })}
}

// conn names the connection by both its addresses, if it was one: clientv3's interceptor
// repeats even a write where the server's answer is a deadline of its own.
func (t *track) conn() string {
	if t.peer.Addr == nil || t.peer.LocalAddr == nil || t.attempts.Load() > 1 {
		return ""
	}
	return t.peer.LocalAddr.String() + ">" + t.peer.Addr.String()
}

// told is the error of the call with its way. Without a stream there is no peer, and
// nothing was sent.
func (t *track) told(err error) error {
	var known *WriteError
	if err == nil || errors.As(err, &known) {
		return err
	}
	return &WriteError{Sent: t.peer.Addr != nil, Conn: t.conn(), Err: err}
}

var (
	errNoBarrier = errors.New("the server revoked a lease that does not exist, so the barrier proves no commit")
	errTornApart = errors.New("the connection was lost between the barrier and the member list request")
)

// Barrier implements [Client]. The lease's ID is random and positive; that it does
// not exist is the expected answer, and comes after the entry was applied. Any other
// shows no commit.
func (e *EtcdClient) Barrier(ctx context.Context, via Target) (List, error) {
	var l List
	err := e.write(ctx, via, func(ctx context.Context, conn *grpc.ClientConn) error {
		var revoke, list track
		_, err := pb.NewLeaseClient(conn).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: randomLease()}, revoke.options()...)
		switch {
		case err == nil:
			return errNoBarrier
		case !errors.Is(rpctypes.Error(err), rpctypes.ErrLeaseNotFound):
			return err
		}
		// What the server has committed behind it, it has applied: a list of 3.4 needs no fence here.
		if l, err = askList(ctx, conn, true, list.options()...); err != nil {
			return err
		}
		if l.Conn = revoke.conn(); l.Conn != list.conn() {
			return errTornApart
		}
		return nil
	})
	return l, err
}

func randomLease() int64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails since Go 1.24
	return int64(binary.BigEndian.Uint64(b[:]) >> 1)
}
