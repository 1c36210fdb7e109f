package unusual_test

import (
	"context"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// useOwnHooks starts etcd with flags. The library cannot read those, so it checks the new server's ports instead.
// Only the founding keeps the ready-made hooks, which it requires.
func useOwnHooks(p *program) {
	etcd, readyMade := p.process(etcdBinary), p.hooks
	p.hooks = func(c call, spec manifest.Spec) (member.Config, error) {
		if c == found {
			return readyMade(c, spec)
		}
		return member.Config{
			ServerVersion: spec.Version,
			DataDir:       manifest.DataDir{Dir: spec.DataDir},
			Start:         func(ctx context.Context, s member.StartSpec) error { return startWithFlags(ctx, etcd, spec, s) },
			Stop:          etcd.Stop,
			Exited:        etcd.Exited,
		}, nil
	}
}

func startWithFlags(ctx context.Context, etcd *manifest.Process, spec manifest.Spec, s member.StartSpec) error {
	if s.Restart {
		if etcd.Running() {
			return nil
		}
		s.InitialCluster = manifest.InitialCluster{{Name: s.Name, PeerURLs: s.PeerURLs}}.String()
	}
	spec, err := spec.For(s)
	if err != nil {
		return err
	}
	args, err := spec.Args()
	if err != nil {
		return err
	}
	return etcd.Start(ctx, args...)
}
