package main

import (
	"context"
	"log"
	"log/slog"
	"time"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	err := join(ctx)
	cancel()
	if err != nil {
		log.Fatal(err)
	}
}

func join(ctx context.Context) error {
	// Describe the new server. By default, it serves clients on port 2379.
	const program = "/usr/local/bin/etcd"
	release, err := (&manifest.Process{Program: program}).Version(ctx) // only runs etcd --version
	if err != nil {
		return err
	}
	spec := manifest.Spec{Version: release, DataDir: "/var/lib/etcd", Unit: manifest.Unit{Program: program}}

	// Connect. List the client URLs of all hosts, including this one.
	dial := etcdjoin.DialConfig{Endpoints: []string{"http://10.0.0.1:2379", "http://10.0.0.2:2379"}}
	client, err := etcdjoin.Dial(dial)
	if err != nil {
		return err
	}
	defer client.Close()

	// Add a learner, start etcd, wait until it has caught up, and promote it.
	config := spec.Systemd("/etc/systemd/system/etcd.service", nil) // nil: run the real systemctl
	config.Logger = slog.Default()
	joiner, err := learner.NewJoiner(client, "node-2", config)
	if err != nil {
		return err
	}
	_, err = joiner.Join(ctx, "http://10.0.0.2:2380") // the new member's peer URL
	return err
}
