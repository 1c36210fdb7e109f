// Package resolver gives the library access to the name resolution of a cluster.Client, which is
// no part of the exported API.
package resolver

import "context"

// Lookup returns the IP addresses of a host name.
type Lookup func(ctx context.Context, host string) (addresses []string, err error)

func (l Lookup) embedded() Lookup { return l }

// Of returns the Lookup that a cluster.Client embeds; nil if that client may resolve names in its own way, as a
// tunnel or an in-memory cluster does.
func Of(client any) Lookup {
	if c, ok := client.(interface{ embedded() Lookup }); ok {
		return c.embedded()
	}
	return nil
}
