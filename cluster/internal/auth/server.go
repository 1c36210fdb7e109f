package auth

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Server is a server that may get the password or the token.
type Server struct {
	Endpoint string
	// ClusterID is checked before the credentials are sent, because the address may have been reused, or may be a
	// loopback URL of another host. It is 0 for an endpoint of the caller, which needs no check.
	ClusterID uint64
}

// OtherClusterError reports that a server got no credentials, because it is not in the expected cluster.
type OtherClusterError struct {
	error
	ClusterID, MemberID uint64 // the IDs that the server has reported
}

func (e *OtherClusterError) Unwrap() error { return e.error }

var errNoClusterID = errors.New("it reports no cluster ID without a login, so it gets no credentials")

// checkClusterWithoutLogin checks that the server on conn belongs to the cluster.
//
// Status and MemberList need a login since etcd 3.4.42, 3.5.28 and 3.6.9. So it requests a watch of an
// empty range: etcd refuses that in a regular response, whose header has the cluster ID.
func (s Server) checkClusterWithoutLogin(ctx context.Context, conn *grpc.ClientConn) error {
	if s.ClusterID == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return err
	}
	empty := &pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("a")}
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: empty}}
	_ = stream.Send(request) // Recv returns the cause of a failure
	resp, err := stream.Recv()
	if err != nil {
		return err
	}
	return s.checkCluster(resp.GetHeader())
}

func (s Server) checkCluster(h *pb.ResponseHeader) error {
	switch {
	case s.ClusterID == 0, h.GetClusterId() == s.ClusterID:
		return nil
	case h.GetClusterId() == 0:
		return errNoClusterID
	}
	err := reason.Wrapf(reason.ErrWrongCluster, "cluster %x responds at %s, expected %x", h.GetClusterId(), reason.Shown(s.Endpoint), s.ClusterID)
	return &OtherClusterError{err, h.GetClusterId(), h.GetMemberId()}
}
