package main

import (
	"context"
	"log"
	"log/slog"
	"time"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/manifest"
)

func main() {
	err := join(context.Background(), "http://127.0.0.1:2379", "http://127.0.0.1:2480", "http://127.0.0.1:2479")
	if err != nil {
		log.Fatal(err)
	}
}

func join(ctx context.Context, clusterURL, peerURL, clientURL string) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	etcd := &manifest.Process{Program: "etcd", Log: "node-2.log"} // runs until config.Stop, or until you kill it
	version, err := etcd.Version(ctx)
	if err != nil {
		return err
	}
	spec := manifest.Spec{Version: version, DataDir: "node-2.etcd", AdvertiseClientURLs: []string{clientURL}}
	spec.Without = []string{"listen-metrics-urls"} // members on one machine cannot share that port
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: []string{clusterURL}})
	if err != nil {
		return err
	}
	defer client.Close()
	config := spec.Process("node-2.yaml", etcd) // ready-made hooks that start and stop etcd
	config.Logger = slog.Default()
	_, err = etcdjoin.Join(ctx, client, "node-2", peerURL, config)
	return err
}
