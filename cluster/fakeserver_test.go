package cluster_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/tests/certs"
)

// IDs, URLs and names of the test servers.
const (
	clusterID  = cluster.ID(0xc1)
	firstURL   = "http://10.0.0.1:2380"
	joinerURL  = "http://10.0.0.9:2380"
	joinerName = "new"
)

// server fakes the gRPC services that EtcdClient uses. Set its fields before the first request.
type server struct {
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedKVServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedAuthServer
	pb.UnimplementedWatchServer

	id      uint64
	version string
	voter   bool
	members []*pb.Member
	fail    func(call string) error // returns the error for a call; nil for success
	hang    func(call string) bool  // reports whether a call hangs until its context ends

	mu    sync.Mutex
	calls []request
	grpc  *grpc.Server
	url   string
}

// request is one call that a server got.
type request struct {
	call          string
	message       any
	requireLeader bool
}

// serve starts a server on the loopback interface.
func serve(t *testing.T, s *server, opts ...grpc.ServerOption) *server {
	t.Helper()
	return serveOn(t, listenReserved(t), s, opts...)
}

// listenReserved returns a listener on a port that stays reserved after Close, until the test ends. Otherwise
// the kernel could give the port to another server. An open connection reserves it.
func listenReserved(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	dialled, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	accepted, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = dialled.Close(), accepted.Close() })
	return l
}

func serveOn(t *testing.T, l net.Listener, s *server, opts ...grpc.ServerOption) *server {
	t.Helper()
	if s.id == 0 {
		s.id = 1
	}
	if s.version == "" {
		s.version = "3.6.16"
	}
	if s.members == nil {
		s.members = []*pb.Member{{ID: s.id, Name: "m1", PeerURLs: []string{firstURL}, ClientURLs: []string{"http://" + l.Addr().String()}}}
	}
	s.url, s.grpc = "http://"+l.Addr().String(), grpc.NewServer(opts...)
	pb.RegisterClusterServer(s.grpc, s)
	pb.RegisterMaintenanceServer(s.grpc, s)
	pb.RegisterKVServer(s.grpc, s)
	pb.RegisterLeaseServer(s.grpc, s)
	pb.RegisterAuthServer(s.grpc, s)
	pb.RegisterWatchServer(s.grpc, s)
	go func() { _ = s.grpc.Serve(l) }()
	t.Cleanup(s.grpc.Stop)
	return s
}

// deadURL returns a URL that refuses connections.
func deadURL(t *testing.T) string {
	t.Helper()
	l := listenReserved(t)
	require.NoError(t, l.Close())
	return "http://" + l.Addr().String()
}

// hungURL returns a URL that accepts connections but never responds, like a paused process.
func hungURL(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return "http://" + l.Addr().String()
}

// clientOf returns an EtcdClient for the endpoints, with a default timeout long enough for a busy
// machine.
func clientOf(t *testing.T, config cluster.ClientConfig, endpoints ...string) *cluster.EtcdClient {
	t.Helper()
	config.EndpointTimeout = cmp.Or(config.EndpointTimeout, time.Minute)
	e := cluster.NewClient(etcd(t, clientv3.Config{Endpoints: endpoints}), config)
	t.Cleanup(e.Close)
	return e
}

func etcd(t *testing.T, config clientv3.Config) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(config)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func (s *server) target() cluster.Target {
	return cluster.Target{ID: cluster.ID(s.id), ClientURLs: []string{s.url}}
}

func (s *server) got(calls ...string) (got []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.calls {
		if len(calls) == 0 || slices.Contains(calls, r.call) {
			got = append(got, r.call)
		}
	}
	return got
}

func (s *server) last(t *testing.T) request {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	require.NotEmpty(t, s.calls)
	return s.calls[len(s.calls)-1]
}

// newest returns the last request of this kind.
func (s *server) newest(t *testing.T, call string) any {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range slices.Backward(s.calls) {
		if v.call == call {
			return v.message
		}
	}
	t.Fatalf("the server received no %s request", call)
	return nil
}

// handle records a call and applies hang and fail.
func (s *server) handle(ctx context.Context, call string, message any) error {
	md, _ := metadata.FromIncomingContext(ctx)
	s.mu.Lock()
	s.calls = append(s.calls, request{call, message, slices.Contains(md[rpctypes.MetadataRequireLeaderKey], rpctypes.MetadataHasLeader)})
	fail, hang := s.fail, s.hang
	s.mu.Unlock()
	if hang != nil && hang(call) {
		<-ctx.Done()
		return ctx.Err()
	}
	if fail != nil {
		return fail(call)
	}
	return nil
}

func (s *server) header() *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: uint64(clusterID), MemberId: s.id}
}

func (s *server) MemberList(ctx context.Context, r *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	call := "list"
	if !r.Linearizable {
		call = "list-at"
	}
	return &pb.MemberListResponse{Header: s.header(), Members: s.members}, s.handle(ctx, call, r)
}

func (s *server) MemberAdd(ctx context.Context, r *pb.MemberAddRequest) (*pb.MemberAddResponse, error) {
	m := &pb.Member{ID: 9, PeerURLs: r.PeerURLs, IsLearner: r.IsLearner}
	return &pb.MemberAddResponse{Header: s.header(), Member: m}, s.handle(ctx, "add", r)
}

func (s *server) MemberPromote(ctx context.Context, r *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error) {
	return &pb.MemberPromoteResponse{Header: s.header()}, s.handle(ctx, "promote", r)
}

func (s *server) MemberRemove(ctx context.Context, r *pb.MemberRemoveRequest) (*pb.MemberRemoveResponse, error) {
	return &pb.MemberRemoveResponse{Header: s.header()}, s.handle(ctx, "remove", r)
}

func (s *server) MemberUpdate(ctx context.Context, r *pb.MemberUpdateRequest) (*pb.MemberUpdateResponse, error) {
	return &pb.MemberUpdateResponse{Header: s.header()}, s.handle(ctx, "update", r)
}

func (s *server) MoveLeader(ctx context.Context, r *pb.MoveLeaderRequest) (*pb.MoveLeaderResponse, error) {
	return &pb.MoveLeaderResponse{Header: s.header()}, s.handle(ctx, "move-leader", r)
}

func (s *server) Status(ctx context.Context, r *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{Header: s.header(), Version: s.version, Leader: 1, RaftTerm: 2, RaftIndex: 30, RaftAppliedIndex: 29, DbSize: 20480,
		IsLearner: !s.voter, Errors: []string{"memberID:1 alarm:NOSPACE "}, DowngradeInfo: &pb.DowngradeInfo{Enabled: true}}, s.handle(ctx, "status", r)
}

func (s *server) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: s.header()}, s.handle(ctx, "range", r)
}

func (s *server) LeaseRevoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	return &pb.LeaseRevokeResponse{Header: s.header()}, s.handle(ctx, "revoke", r)
}

func (s *server) UserList(ctx context.Context, r *pb.AuthUserListRequest) (*pb.AuthUserListResponse, error) {
	return &pb.AuthUserListResponse{Header: s.header()}, s.handle(ctx, "user-list", r)
}

func (s *server) Watch(stream pb.Watch_WatchServer) error {
	if _, err := stream.Recv(); err != nil {
		return err
	}
	return stream.Send(&pb.WatchResponse{Header: s.header(), Created: true, Canceled: true})
}

// authority makes certificates for 127.0.0.1.
type authority struct{ certs.Pair }

func newAuthority(t *testing.T) authority {
	t.Helper()
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "CA"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	ca, err := certs.Issue(template, tls.Certificate{})
	require.NoError(t, err)
	return authority{ca}
}

func (a authority) pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.Leaf)
	return pool
}

func (a authority) issue(t *testing.T) tls.Certificate {
	t.Helper()
	template := &x509.Certificate{SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "etcd"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	pair, err := certs.Issue(template, a.Certificate)
	require.NoError(t, err)
	return pair.Certificate
}

// serveTLS starts a server with a certificate from a. If clients is set, it requires a client
// certificate from that CA.
func serveTLS(t *testing.T, s *server, a authority, clients *authority) *server {
	t.Helper()
	config := &tls.Config{Certificates: []tls.Certificate{a.issue(t)}}
	if clients != nil {
		config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, clients.pool()
	}
	serve(t, s, grpc.Creds(credentials.NewTLS(config)))
	s.url = "https" + s.url[len("http"):]
	return s
}
