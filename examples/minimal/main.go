package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/manifest"
)

func main() {
	endpoints := flag.String("endpoints", "http://127.0.0.1:2379", "client URLs of the cluster, comma-separated")
	program := flag.String("etcd", "etcd", "the etcd to start")
	name := flag.String("name", "second", "its name")
	peerURL := flag.String("peer-url", "http://127.0.0.1:2480", "where it will listen to its peers")
	clientURL := flag.String("client-url", "http://127.0.0.1:2479", "where it will listen to clients")
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	defer cancel()

	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: strings.Split(*endpoints, ",")})
	check(err)
	defer client.Close()
	etcd := &manifest.Process{Program: *program, Log: *name + ".log"} // it outlives this program
	version, err := etcd.Version(ctx)
	check(err)
	host := manifest.Spec{
		Version: version, DataDir: *name + ".etcd", AdvertiseClientURLs: []string{*clientURL},
		Without: []string{"listen-metrics-urls"}, // members on one machine cannot share the default port
	}.Process(*name+".yaml", etcd)
	host.Logger = slog.Default()

	r, err := etcdjoin.Join(ctx, client, *name, *peerURL, host)
	check(err) // names the failed step, whether the cluster was changed, and what to do next
	fmt.Printf("%s votes; %d of %d voters may fail\n", r.Member, r.Margin, r.Voters)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
