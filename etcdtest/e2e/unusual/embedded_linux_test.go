package unusual_test

import (
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/etcdjoin/etcdjoin/embedded"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// embedEtcd runs etcd inside the program.
func embedEtcd(p *program) error {
	server := &embedded.Server{File: p.configFile(), Edit: func(config *embed.Config) { config.LogOutputs = []string{p.etcdLog()} }}
	p.hooks = func(_ call, spec manifest.Spec) (member.Config, error) {
		server.Spec = spec
		return server.Config(), nil
	}
	return nil
}
