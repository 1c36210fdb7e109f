// This program calls the README's sample for systemd, which is in examples/readme/ownclient.go.
// Its arguments are the endpoints.
package main

import (
	"context"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func main() {
	etcd, err := clientv3.New(clientv3.Config{Endpoints: os.Args[1:]})
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	if err := joinWithSystemd(ctx, etcd); err != nil {
		log.Fatal(err)
	}
}
