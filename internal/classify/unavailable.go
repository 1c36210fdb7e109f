package classify

import (
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// ErrOnlyGRPC reports an HTTP request to a client port that serves only gRPC.
var ErrOnlyGRPC = errors.New("the client port serves only gRPC (--listen-client-http-urls)")

// NoLeases reports whether a lease request will keep failing, because of an alarm, a missing
// permission, or a proxy that forwards only other services.
func NoLeases(err error) bool {
	return errors.Is(err, rpctypes.ErrNoSpace) || Of(err) == Fatal || mentions(err, "code = Unimplemented", "code = PermissionDenied")
}

// FromServer reports whether err is the response of an etcd server.
func FromServer(err error) bool { return hasServerError(err) }

// ErrSharedURL reports that only another member has responded, at a client URL that both members advertise.
var ErrSharedURL = errors.New("at a client URL that both members advertise")
