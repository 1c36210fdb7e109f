package cluster

import "github.com/etcdjoin/etcdjoin/internal/resolver"

func init() {
	resolver.Of = func(reach any) resolver.Lookup {
		r, _ := reach.(Reach)
		return r.lookup
	}
}

// directLookup returns the name resolution of e's HTTP requests; nil if the caller opens their connections.
func (e *EtcdClient) directLookup() resolver.Lookup {
	if e.cfg.Dialer != nil || e.cfg.Transport != nil {
		return nil
	}
	return e.lookup
}
