package main

import (
	"context"
	"log"
	"time"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/manifest"
)

func main() {
	if err := join(); err != nil {
		log.Fatal(err)
	}
}

func join() error {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()

	// Describe the new server, and list the client URLs of all hosts, including this one.
	spec := manifest.Spec{DataDir: "/var/lib/etcd", Unit: manifest.Unit{Program: "/usr/local/bin/etcd"}}
	dial := etcdjoin.DialConfig{Endpoints: []string{"http://10.0.0.1:2379", "http://10.0.0.2:2379"}}
	client, err := etcdjoin.Dial(dial)
	if err != nil {
		return err
	}
	defer client.Close()

	// Add a learner with this name and peer URL, start etcd, wait until it has caught up, and promote it.
	config := spec.Systemd("/etc/systemd/system/etcd.service", nil) // nil: run the real systemctl
	_, err = etcdjoin.Join(ctx, client, "node-2", "http://10.0.0.2:2380", config)
	return err
}
