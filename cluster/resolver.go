package cluster

import "github.com/etcdjoin/etcdjoin/internal/resolver"

func init() {
	resolver.Of = func(client any) resolver.Lookup {
		// The interface also matches a type that embeds *EtcdClient.
		if e, ok := client.(interface{ directLookup() resolver.Lookup }); ok {
			return e.directLookup()
		}
		return nil
	}
}

// directLookup returns the name resolution of e's HTTP requests; nil if the caller opens their connections.
func (e *EtcdClient) directLookup() resolver.Lookup {
	if e.cfg.Dialer != nil || e.cfg.Transport != nil {
		return nil
	}
	return e.lookup
}
