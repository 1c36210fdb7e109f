package main

import (
	"context"
	"flag"
	"log"
	"os"
	"time"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

const name, peerURL = "node-2", "http://10.0.0.2:2380" // this host's member

func main() {
	found := flag.Bool("found", false, "create the cluster: on one host, once, and never at boot")
	flag.Parse()
	switch err := install(*found); {
	case member.Retryable(err):
		log.Print(err)
		os.Exit(75) // the unit for the boot repeats the program
	case err != nil:
		log.Fatal(err)
	}
}

func install(found bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	// Describe this host's server, and list the client URLs of all hosts, including this one.
	spec := manifest.Spec{DataDir: "/var/lib/etcd", Unit: manifest.Unit{Program: "/usr/local/bin/etcd"}}
	dial := etcdjoin.DialConfig{Endpoints: []string{"http://10.0.0.1:2379", "http://10.0.0.2:2379"}}
	client, err := etcdjoin.Dial(dial)
	if err != nil {
		return err
	}
	defer client.Close()

	config := spec.Systemd("/etc/systemd/system/etcd.service", nil) // nil: run the real systemctl
	if found {
		_, err = manifest.Founding{Name: name, PeerURLs: []string{peerURL}, Known: client}.Ensure(ctx, config)
		return err
	}
	// Add a learner, start etcd, wait until it has caught up, and promote it.
	config.RejoinIfWiped = true // replace this host's member if it has lost its data
	_, err = etcdjoin.Join(ctx, client, name, peerURL, config)
	return err
}
