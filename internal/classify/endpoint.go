package classify

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Errors for an endpoint that can never serve as a member's client URL.
var (
	ErrProxyList     = errors.New("its member list has no header, like that of etcd grpc-proxy")
	ErrNoRaft        = errors.New("it reports no cluster or member ID, like a server without raft such as kine")
	ErrUserInAddress = errors.New("the address contains a user name or password")
)

// ErrRejectsNewToken reports a server that rejects a token which the cluster has just issued.
var ErrRejectsNewToken = fmt.Errorf("%w, even after a new login", rpctypes.ErrInvalidAuthToken)

// NoMember reports whether err shows that an endpoint is not the address of an etcd member.
func NoMember(err error) bool {
	return errors.Is(err, ErrProxyList) || errors.Is(err, ErrNoRaft) || errors.Is(err, ErrUserInAddress)
}

// UserInAddress reports whether clientv3 would dial "user:password@" as a part of the host name. It
// ignores these parts only in a valid http or https URL.
func UserInAddress(endpoint string) bool {
	if !strings.Contains(endpoint, "@") || strings.HasPrefix(endpoint, "unix:") || strings.HasPrefix(endpoint, "unixs:") {
		return false
	}
	u, err := url.Parse(endpoint)
	return err != nil || u.User == nil || u.Scheme != "http" && u.Scheme != "https"
}

// EndpointResponded reports whether the error of a member list request is the result that the caller
// must get. Otherwise no voter has responded, and other members may be requested instead.
func EndpointResponded(err error) bool {
	return Of(err) == Fatal || errors.Is(err, reason.ErrWrongCluster) || errors.Is(err, rpctypes.ErrNoLeader)
}
