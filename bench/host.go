package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// A host runs etcd as a child process or as a static pod, with the ready-made hooks or without them.
type host struct {
	address *etcdtest.Server // provides the name, the ports and the data directory; not running
	file    string           // the config file or the pod that the hooks write
	logs    string           // a pattern for the files with etcd's log
	spec    manifest.Spec
	process *manifest.Process // nil for a static pod
}

// specFor returns the settings that all methods give to the server at this address.
func (b *bench) specFor(c *etcdtest.Cluster, address *etcdtest.Server) manifest.Spec {
	client, peer := c.Files()
	return manifest.Spec{
		Version: version.MustParse(b.etcd), DataDir: address.Dir,
		AdvertiseClientURLs: address.ClientURLs(), ListenClientURLs: []string{address.ClientURL},
		ListenPeerURLs: []string{address.ListenPeerURL}, MetricsURLs: []string{address.MetricsURL},
		ClientTLS: manifest.TLS{TrustedCAFile: client.CA, CertFile: client.Cert, KeyFile: client.Key},
		PeerTLS:   manifest.TLS{TrustedCAFile: peer.CA, CertFile: peer.Cert, KeyFile: peer.Key},
		Settings:  map[string]string{"quota-backend-bytes": fmt.Sprint(int64(8 << 30))},
	}
}

// newHost returns a host with a child process.
func (b *bench) newHost(c *etcdtest.Cluster, address *etcdtest.Server) *host {
	dir := b.TempDir()
	log := filepath.Join(dir, "etcd.log")
	h := &host{
		address: address, file: filepath.Join(dir, "etcd.yaml"), logs: log, spec: b.specFor(c, address),
		process: &manifest.Process{Program: etcdtest.Binary(b, b.etcd), Log: log, Env: runtimeDefaults, EndWithParent: runtime.GOOS == "linux"},
	}
	b.Cleanup(func() { b.must(h.kill()) })
	return h
}

// config returns the ready-made hooks. It discards the events.
func (h *host) config() (config member.Config) {
	if h.process == nil {
		config = h.spec.StaticPod(h.file)
	} else {
		config = h.spec.Process(h.file, h.process)
	}
	config.RejoinIfWiped, config.Observe = true, func(member.Event) {}
	return config
}

// newMember returns the same settings as the hooks give to a new member, but without the seal.
func (h *host) newMember(initialCluster string) manifest.Spec {
	spec := h.spec
	spec.Name, spec.AdvertisePeerURLs, spec.InitialCluster = h.address.Name, h.address.PeerURLs(), initialCluster
	return spec
}

// start starts a new member without the hooks, unless it runs already.
func (h *host) start(ctx context.Context, initialCluster string) error {
	if h.process == nil {
		pod, err := h.newMember(initialCluster).Render(manifest.StaticPod)
		if err == nil {
			_, err = manifest.WriteFile(h.file, pod)
		}
		return err
	}
	args, err := h.newMember(initialCluster).Args()
	if err != nil {
		return err
	}
	return h.process.Start(ctx, args...)
}

// kill ends the server as fast as its supervisor allows.
func (h *host) kill() error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	if h.process == nil {
		return h.config().Stop(ctx)
	}
	cancel()
	_ = h.process.Stop(ctx) // it reports the ended context, for which it has killed etcd
	return nil
}

// serves reports whether the server has completed a linearizable read. It uses HTTP, because a gRPC client
// pauses before it reconnects.
func (h *host) serves(ctx context.Context) bool {
	return get(ctx, loopback, h.address.ClientURL+"/health") != ""
}

func (h *host) awaitServing(ctx context.Context) error {
	return eachMillisecond(ctx, func() bool { return h.serves(ctx) })
}

// log returns the log of all starts of this host's server; "" before the first start.
func (h *host) log() (text string) {
	files, _ := filepath.Glob(h.logs) // the pattern is valid
	for _, file := range files {
		part, _ := os.ReadFile(file) // the kubelet may have deleted it
		text += string(part)
	}
	return text
}
