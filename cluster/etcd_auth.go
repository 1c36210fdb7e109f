package cluster

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/credentials"
	"google.golang.org/grpc"
	grpccredentials "google.golang.org/grpc/credentials"
)

// This file decides where the caller's password and auth token are sent.
//
// clientv3 does not export its dial settings, so every connection comes from its Dial method. Such a
// connection attaches the client's token to each request, and renews it through the client's own
// endpoints. To change that without modifying the caller's client, Dial is called on a shallow copy.

// dial returns a connection that shares the caller's token and renews it with [EtcdClient.login].
func (e *EtcdClient) dial(ep string) (*grpc.ClientConn, error) {
	c := e.c
	if c.Username != "" {
		c = shallowCopy(c)
		c.Auth = tokenRenewer{c.Auth, e}
	}
	return dialWith(c, ep)
}

// dialWithoutToken returns a connection for logins. etcd up to 3.4.27 refuses a login that carries an
// expired token.
func (e *EtcdClient) dialWithoutToken(ep string) (*grpc.ClientConn, error) {
	c := shallowCopy(e.c)
	*fieldOf[credentials.PerRPCCredentialsBundle](c) = nil
	c.Username, c.Password = "", "" // otherwise clientv3 logs in before it opens a stream
	return dialWith(c, ep)
}

func dialWith(c *clientv3.Client, ep string) (*grpc.ClientConn, error) {
	switch {
	case c.Ctx().Err() != nil:
		return nil, reason.ErrClosed
	case len(c.Endpoints()) == 0: // clientv3's Dial panics without endpoints
		return nil, reason.Of(reason.ErrUnreachable, "the client has no endpoints")
	case classify.UserInAddress(ep): // gRPC would quote the password in its error
		return nil, classify.ErrUserInAddress
	}
	return c.Dial(ep)
}

func shallowCopy(c *clientv3.Client) *clientv3.Client {
	copied := new(clientv3.Client)
	reflect.ValueOf(copied).Elem().Set(reflect.ValueOf(c).Elem())
	return copied
}

// fieldOf returns the address of the unexported field of c that has type T. If a release of clientv3
// lacks the field, it returns the address of a new zero value.
func fieldOf[T any](c *clientv3.Client) *T {
	client := reflect.ValueOf(c).Elem()
	for i := range client.NumField() {
		if field := client.Field(i); field.Type() == reflect.TypeFor[T]() {
			return (*T)(field.Addr().UnsafePointer())
		}
	}
	return new(T)
}

var errOnlyPlainURLs = errors.New("it advertises only http client URLs, which get no credentials because all endpoints use TLS")

// exposesToken reports whether a request to url would send the token in clear text, although the caller
// has chosen TLS for all endpoints and url comes from the member list.
func (e *EtcdClient) exposesToken(t Target, url string) bool {
	hasToken := e.c.Username != "" || *fieldOf[credentials.PerRPCCredentialsBundle](e.c) != nil
	return hasToken && !t.Own() && slices.Contains(t.ClientURLs, url) && e.isPlain(url) && !slices.ContainsFunc(e.c.Endpoints(), e.isPlain)
}

// isPlain reports whether clientv3 dials ep without TLS.
func (e *EtcdClient) isPlain(ep string) bool {
	switch scheme, _, _ := strings.Cut(strings.ToLower(ep), ":"); scheme {
	case "http":
		return true
	case "https", "unixs":
		return false
	}
	return *fieldOf[grpccredentials.TransportCredentials](e.c) == nil
}

// renewal is the state of the token during one call. It is a value of the call's context.
type renewal struct {
	login      *clientv3.AuthenticateResponse // nil until the call has logged in
	rejections int                            // how often the server has rejected the new token
}

type renewalKey struct{}

// maxRejections limits the attempts with a new token, which are up to 25 ms apart. A member accepts the
// token only after it has applied the login.
const maxRejections = 16

// tokenRenewer replaces the login that clientv3 makes each time a server rejects the token.
type tokenRenewer struct {
	clientv3.Auth
	client *EtcdClient
}

// Authenticate logs in at most once for each call, because a login costs a password hash and a raft entry.
func (t tokenRenewer) Authenticate(ctx context.Context, _, _ string) (_ *clientv3.AuthenticateResponse, err error) {
	r, inCall := ctx.Value(renewalKey{}).(*renewal)
	switch {
	case !inCall:
		return nil, rpctypes.ErrInvalidAuthToken
	case r.login == nil:
		r.login, err = t.client.login(ctx)
	case r.rejections == maxRejections:
		return nil, classify.ErrRejectsNewToken
	default:
		r.rejections++
	}
	return r.login, err
}

// login requests a new token from the caller's endpoints, and then from the seen members.
func (e *EtcdClient) login(ctx context.Context) (*clientv3.AuthenticateResponse, error) {
	seen, configured := e.lastSeen(), e.endpoints(Target{})
	var attempts []attempt[*pb.AuthenticateResponse]
	for _, ep := range configured {
		attempts = append(attempts, e.loginAt(ep, 0))
	}
	for _, ep := range e.fallbackURLs(seen) {
		attempts = append(attempts, e.loginAt(ep, seen.ClusterID))
	}
	denied := func(err error) bool { return err != nil && errors.Is(classify.Reason(err), reason.ErrDenied) }
	resp, errs := stagger(ctx, e.cfg.EndpointTimeout/2/time.Duration(len(configured)+1), denied, attempts...)
	if i := slices.IndexFunc(errs, denied); i >= 0 {
		return nil, errs[i]
	}
	if resp == nil { // the errors are omitted, because they would count as evidence about the server of the call
		return nil, fmt.Errorf("%w, and no voter has responded to a new login", rpctypes.ErrInvalidAuthToken)
	}
	return (*clientv3.AuthenticateResponse)(resp), nil
}

// loginAt returns a login at ep. Unless clusterID is 0, it first checks the server's cluster ID, because
// the address may have been reused, or may be a loopback URL of another host.
func (e *EtcdClient) loginAt(ep string, clusterID ID) attempt[*pb.AuthenticateResponse] {
	return func(ctx context.Context) (resp *pb.AuthenticateResponse, err error) {
		err = e.logins.call(clientv3.WithRequireLeader(ctx), ep, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
			if err := checkClusterWithoutLogin(ctx, ep, conn, clusterID); err != nil {
				return err
			}
			resp, err = pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: e.c.Username, Password: e.c.Password})
			return err
		})
		if err != nil {
			return nil, err
		}
		return resp, List{ClusterID: ID(resp.GetHeader().GetClusterId())}.checkClusterID(clusterID, ep)
	}
}

// checkClusterWithoutLogin checks that the server on conn belongs to the cluster. 0 accepts any.
//
// Status and MemberList need a login since etcd 3.4.42, 3.5.28 and 3.6.9. So it requests a watch of an
// empty range: etcd refuses that in a regular response, whose header has the cluster ID.
func checkClusterWithoutLogin(ctx context.Context, ep string, conn *grpc.ClientConn, clusterID ID) error {
	if clusterID == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return err
	}
	empty := &pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("a")}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: empty}}) // Recv returns the cause of a failure
	resp, err := stream.Recv()
	if err == nil && ID(resp.GetHeader().GetClusterId()) != clusterID {
		err = reason.Of(reason.ErrWrongCluster, "the server at %s is not in cluster %s", reason.Shown(ep), clusterID)
	}
	return err
}
