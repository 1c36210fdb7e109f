package cluster

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// listSource is the server of a request for the member list. It is a value of the request's context.
type listSource struct {
	ep        string
	clusterID ID // 0 if the caller accepts any cluster
}

type listSourceKey struct{}

func withListSource(ctx context.Context, ep string, clusterID ID) context.Context {
	return context.WithValue(ctx, listSourceKey{}, listSource{ep, clusterID})
}

// loginAtListSource returns a login at the listSource in ctx, if that server is not among the caller's endpoints
// and the client has no member list yet; otherwise nil. A join needs this login if all endpoints are down: it
// then requests the list from this host's server.
func (e *EtcdClient) loginAtListSource(ctx context.Context, l *pendingLogin, seen seenCluster) []attempt[*pb.AuthenticateResponse] {
	source, _ := ctx.Value(listSourceKey{}).(listSource)
	hasSeenList := seen.ClusterID != 0
	canCheckCluster := source.clusterID != 0 // otherwise the password could reach another cluster
	if hasSeenList || !canCheckCluster || slices.Contains(e.c.Endpoints(), source.ep) {
		return nil
	}
	return []attempt[*pb.AuthenticateResponse]{e.loginAt(l, source.ep, source.clusterID)}
}
