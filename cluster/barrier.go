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

// WriteError is the error of a write. It records whether the request was sent, and on which
// connection.
//
// A write that was sent but got no response may still be applied later. A barrier (a no-op log entry,
// see [Client.Barrier]) is ordered after that write only if both use the same connection. In a
// measurement, 17 of 32 abandoned adds were applied after two barriers on other connections, and 0 of 8
// after two barriers on the same connection.
type WriteError struct {
	Sent bool   // false if the request never left this host
	Conn string // connection that carried the request; comparable with List.Conn
	Err  error
}

func (e *WriteError) Error() string { return e.Err.Error() }
func (e *WriteError) Unwrap() error { return e.Err }

// connTracker finds out which connection carries a call.
type connTracker struct {
	peer     peer.Peer
	attempts atomic.Int32
}

func (t *connTracker) options() []grpc.CallOption {
	return []grpc.CallOption{grpc.Peer(&t.peer), grpc.OnFinish(func(error) { t.attempts.Add(1) })}
}

// conn identifies the connection by its local and remote address. It returns "" if the call had
// several attempts: clientv3's interceptor retries even a write if the server responds with a
// deadline error.
func (t *connTracker) conn() string {
	if t.peer.Addr == nil || t.peer.LocalAddr == nil || t.attempts.Load() > 1 {
		return ""
	}
	return t.peer.LocalAddr.String() + ">" + t.peer.Addr.String()
}

// wrapError wraps err in a WriteError. gRPC sets the peer when it opens a stream, so a missing peer
// means that the request was not sent.
func (t *connTracker) wrapError(err error) error {
	var known *WriteError
	if err == nil || errors.As(err, &known) {
		return err
	}
	return &WriteError{Sent: t.peer.Addr != nil, Conn: t.conn(), Err: err}
}

var (
	errNoBarrier       = errors.New("the server revoked a lease that does not exist, so the barrier proves no commit")
	errBarrierConnLost = errors.New("the connection was lost between the barrier and the member list request")
)

// Barrier implements [Client] by revoking a random positive lease ID. The server responds "lease
// not found" after it has applied the entry. Only this response proves a commit.
func (e *EtcdClient) Barrier(ctx context.Context, via Target) (List, error) {
	var l List
	err := e.write(ctx, via, func(ctx context.Context, conn *grpc.ClientConn) error {
		var revoke, list connTracker
		_, err := pb.NewLeaseClient(conn).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: randomLease()}, revoke.options()...)
		switch {
		case err == nil:
			return errNoBarrier
		case !errors.Is(rpctypes.Error(err), rpctypes.ErrLeaseNotFound):
			return err
		}
		// The server has just applied the lease revocation, so its member list is current even on etcd
		// 3.4.
		if l, err = requestList(ctx, conn, true, list.options()...); err != nil {
			return err
		}
		if l.Conn = revoke.conn(); l.Conn != list.conn() {
			return errBarrierConnLost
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
