package cluster

import (
	"context"
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// RemovalLocker is an optional interface of a [Client]. Its lock keeps two programs from removing voters
// at the same moment, each relying on the voter that the other removes. The library holds it only for
// the last check and the request. A client that wraps another one should forward it.
type RemovalLocker interface {
	// LockRemovals takes the cluster's lock, which expires after ttl. If another caller holds it, the
	// error matches rpctypes.ErrLeaseExist.
	LockRemovals(ctx context.Context, via Target, ttl time.Duration) error
	// UnlockRemovals releases the lock.
	UnlockRemovals(ctx context.Context, via Target) error
}

// removalLease is "etcdjoin" in ASCII. All versions of the library must use the same ID.
const removalLease = 0x657463646a6f696e

// LockRemovals implements [RemovalLocker] by granting the lease 657463646a6f696e. It writes no key.
func (e *EtcdClient) LockRemovals(ctx context.Context, via Target, ttl time.Duration) error {
	return e.write(ctx, via, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: removalLease, TTL: int64(math.Ceil(ttl.Seconds()))})
		return err
	})
}

// UnlockRemovals implements [RemovalLocker].
func (e *EtcdClient) UnlockRemovals(ctx context.Context, via Target) error {
	return e.write(ctx, via, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewLeaseClient(conn).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: removalLease})
		return err
	})
}
