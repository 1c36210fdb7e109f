package manual

import (
	"context"
	"log/slog"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// This file has the code of docs/hosts.md for each way to run etcd.

func podConfig(image string, settings map[string]string) member.Config {
	spec := manifest.Spec{
		DataDir:  "/var/lib/etcd",
		Settings: settings, // further flags, such as {"snapshot-count": "5000"}
		Pod:      manifest.Pod{Image: image},
	}
	return spec.StaticPod("/etc/kubernetes/manifests/etcd.yaml")
}

func existingUnitConfig(ctx context.Context) (member.Config, error) {
	return manifest.ExistingUnit(ctx, "/lib/systemd/system/etcd.service", nil)
}

func existingPodConfig() (member.Config, error) {
	return manifest.ExistingPod("/etc/kubernetes/manifests/etcd.yaml")
}

func processConfig(program string) member.Config {
	spec := manifest.Spec{DataDir: "/var/lib/etcd"}
	return spec.Process("/etc/etcd.conf.yaml", &manifest.Process{Program: program, Log: "/var/log/etcd.log"})
}

// OwnConfig returns a config with your own hooks, which must follow the rules in docs/hosts.md.
// The methods of childEtcd in examples/ownhooks implement all three.
//
// release is the etcd release that startEtcd launches. Read it before each call: from the binary with
// manifest.Process.Version, or from an image's tag with version.Parse.
func OwnConfig(release version.Version, dataDir string,
	startEtcd, stopEtcd func(context.Context, member.StartSpec) error,
	etcdExited func(context.Context) *cluster.ExitError) member.Config {
	config := member.Config{
		ServerVersion: release,                        // of the etcd that you start; an incompatible one is refused
		DataDir:       manifest.DataDir{Dir: dataDir}, // detects lost data; add WALDir for a --wal-dir
		Logger:        slog.Default(),                 // receives progress and warnings
		Start:         startEtcd,                      // launches etcd
		StopMember:    stopEtcd,                       // stops etcd and keeps its data
		Exited:        etcdExited,                     // reports a crash, so that Join stops waiting
	}
	return config
}

// withSeal extends your own hooks. store saves a value of --initial-cluster for the supervisor's next start of etcd.
func withSeal(config member.Config, store func(initialCluster string) error) member.Config {
	start := config.Start
	config.Start = func(ctx context.Context, s member.StartSpec) error {
		if s.Restart {
			s.InitialCluster = manifest.InitialCluster{{Name: s.Name, PeerURLs: s.PeerURLs}}.String()
		}
		return start(ctx, s)
	}
	config.MayPromote = func(_ context.Context, m cluster.Member) error {
		return store(manifest.InitialCluster{{Name: m.Name, PeerURLs: m.PeerURLs}}.String())
	}
	return config
}
