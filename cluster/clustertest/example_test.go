package clustertest_test

import (
	"context"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// The cluster behaves like etcd. Here a second voter is added directly, and the quorum is lost
// until it runs.
func Example() {
	ctx := context.Background()
	fake := clustertest.New("http://a:2380")
	_, err := fake.Add(ctx, cluster.Target{}, []string{"http://b:2380"}, false)
	fmt.Println(err, fake.HasQuorum())
	for _, m := range fake.Members() {
		fmt.Println(m)
	}
	for _, call := range fake.Calls() {
		fmt.Println(call)
	}
	// Output:
	// <nil> false
	// voter 1 (m1, http://a:2380)
	// voter 2 (no name yet, http://b:2380)
	// add http://b:2380
}

// This example tests an installer against a lost response to its add. Under testing/synctest, the
// waits of such a test take no real time.
func Example_installer() {
	fake := clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")
	host := fake.Host("http://d:2380")
	install := func() error { // the installer under test; pass it fake as its cluster.Client
		j, err := learner.NewJoiner(fake, "m4", member.Config{Start: host.Start, StopMember: host.StopMember, DataDir: host})
		if err != nil {
			return err
		}
		_, err = j.Join(context.Background(), "http://d:2380")
		return err
	}
	fake.FaultNext(clustertest.OpAdd, clustertest.Fault{After: context.DeadlineExceeded})
	fmt.Println(install(), host.Running())
	fmt.Println("members:", len(fake.Members()), "quorum lost:", fake.QuorumLost(), "unsafe promotions:", len(fake.VotesGivenToDead()))
	// Output:
	// <nil> true
	// members: 4 quorum lost: false unsafe promotions: 0
}
