package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// A host runs etcd as a child process, with the ready-made hooks or without them.
type host struct {
	address *etcdtest.Server // provides the name, the ports and the data directory; not running
	file    string           // the config file that the hooks write
	spec    manifest.Spec
	process *manifest.Process
}

func (b *bench) newHost(address *etcdtest.Server) *host {
	dir := b.TempDir()
	h := &host{
		address: address,
		file:    filepath.Join(dir, "etcd.yaml"),
		spec: manifest.Spec{
			Version: version.MustParse(b.etcd), DataDir: address.Dir,
			AdvertiseClientURLs: []string{address.ClientURL}, MetricsURLs: []string{address.MetricsURL},
			Settings: map[string]string{"quota-backend-bytes": fmt.Sprint(int64(8 << 30)), "strict-reconfig-check": "false"},
		},
		process: &manifest.Process{
			Program: etcdtest.Binary(b, b.etcd), Log: filepath.Join(dir, "etcd.log"), Env: runtimeDefaults, EndWithParent: runtime.GOOS == "linux",
		},
	}
	b.Cleanup(func() { _ = h.process.Stop(b.Context()) }) // the context has ended, so etcd is killed
	return h
}

// config returns the ready-made hooks. It discards the events.
func (h *host) config() member.Config {
	config := h.spec.Process(h.file, h.process)
	config.RejoinIfWiped, config.Observe = true, func(member.Event) {}
	return config
}

// args returns the flags that give a new member the same settings as the hooks do.
func (h *host) args(initialCluster string) ([]string, error) {
	spec := h.spec
	spec.Name, spec.AdvertisePeerURLs, spec.InitialCluster = h.address.Name, h.address.PeerURLs(), initialCluster
	return spec.Args()
}

// serves reports whether the server has completed a linearizable read. It uses HTTP, because a gRPC client
// pauses before it reconnects.
func (h *host) serves(ctx context.Context) bool {
	return get(ctx, loopback, h.address.ClientURL+"/health") != ""
}

func (h *host) awaitServing(ctx context.Context) error {
	return eachMillisecond(ctx, func() bool { return h.serves(ctx) })
}

// publishWaits counts the publish requests that have timed out in all starts of this host's server.
// A server that applies its log after a restart also logs "too many requests", but repeats those at once.
func (h *host) publishWaits() (n int) {
	log, _ := os.ReadFile(h.process.Log) // missing before the first start
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, logPublishFailed) && strings.Contains(line, "request timed out") {
			n++
		}
	}
	return n
}
