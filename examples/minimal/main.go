package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"strings"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/manifest"
)

func main() {
	endpoints := flag.String("endpoints", "http://127.0.0.1:2379", "client URLs of the running cluster")
	program := flag.String("etcd", "etcd", "path of the etcd program")
	name := flag.String("name", "second", "name of the new member")
	peerURL := flag.String("peer-url", "http://127.0.0.1:2480", "peer URL of the new member")
	clientURL := flag.String("client-url", "http://127.0.0.1:2479", "client URL of the new member")
	flag.Parse()

	ctx := context.Background() // Join fails after five minutes without progress; in production, also set a deadline
	client := must(etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: strings.Split(*endpoints, ",")}))
	defer client.Close()
	etcd := &manifest.Process{Program: *program, Log: *name + ".log"} // keeps running after this program
	spec := manifest.Spec{Version: must(etcd.Version(ctx)), DataDir: *name + ".etcd", AdvertiseClientURLs: []string{*clientURL}}
	spec.Without = []string{"listen-metrics-urls"} // members on one machine cannot share the default port
	config := spec.Process(*name+".yaml", etcd)
	config.Logger = slog.Default()
	r := must(etcdjoin.Join(ctx, client, *name, *peerURL, config))
	fmt.Printf("%s joined; %d of %d voters may fail\n", r.Member, r.Margin, r.Voters)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
