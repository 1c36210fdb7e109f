// Package resolver gives the library access to the name resolution of a cluster.Client, which is
// no part of the exported API.
package resolver

import "context"

// Lookup returns the IP addresses of a host name.
type Lookup func(ctx context.Context, host string) (addresses []string, err error)

// Of returns the Lookup of a cluster.Client; nil if that client may resolve names in its own way, as a
// tunnel or an in-memory cluster does. Package cluster sets it, because a method or a field of Reach would
// be an exported name of that package.
var Of func(client any) Lookup
