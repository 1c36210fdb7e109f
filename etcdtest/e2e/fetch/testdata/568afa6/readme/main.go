package main

import (
	"context"
	"fmt"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func main() {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://10.0.0.1:2379"}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	client := member.NewClient(c, member.ClientConfig{}) // PeerTLS goes here; c is never changed
	j, err := learner.NewJoiner(client, "cp-2", member.Config{Start: startEtcd})
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	defer cancel()
	r, err := j.Join(ctx, "http://10.0.0.2:2380")
	if err != nil {
		log.Fatal(err) // says how far it got, what was changed, and what a person should do
	}
	fmt.Printf("%s votes; %d members may fail\n", r.Member, r.Margin)
}

// startEtcd writes the server's configuration and starts it; it may be called again.
func startEtcd(ctx context.Context, s member.StartSpec) error {
	fmt.Println("etcd --initial-cluster-state=existing --initial-cluster=" + s.InitialCluster)
	return nil
}
