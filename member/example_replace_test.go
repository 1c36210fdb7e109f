package member_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// One machine replaces another. The plan and the result report whether the add or the removal comes
// first, and why.
func ExampleEngine_Replace() {
	client := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380") // etcdjoin.Dial in real use
	joiner, err := learner.NewJoiner(client, "cp-4", member.Config{Logger: slog.Default(), Start: client.Start})
	if err != nil {
		log.Fatal(err)
	}
	plan, err := joiner.PlanReplace(context.Background(), 3, "https://10.0.0.4:2380")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s: %s\n", plan.Order, plan.Because)
	r, err := joiner.Replace(context.Background(), 3, "https://10.0.0.4:2380")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s replaced %s\n", r.Member, r.Old)
	fmt.Printf("%d voters; stop the server of %s now\n", r.Voters, r.Old.Name)
	// Output:
	// add first: the old member is kept until the new voter serves clients
	// voter 4 (cp-4, https://10.0.0.4:2380) replaced voter 3 (m3, https://10.0.0.3:2380)
	// 3 voters; stop the server of m3 now
}

// A reinstalled machine joins with its former URL, so its old member is removed first.
func ExampleEngine_Replace_inPlace() {
	client := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380") // etcdjoin.Dial in real use
	client.Wipe(3)                                                                                              // simulates the reinstallation
	host := client.Host("https://10.0.0.3:2380")                                                                // the hooks of package manifest in real use
	joiner, err := learner.NewJoiner(client, "m3", member.Config{Logger: slog.Default(), Start: host.Start, DataDir: host})
	if err != nil {
		log.Fatal(err)
	}
	r, err := joiner.Replace(context.Background(), 3, "https://10.0.0.3:2380")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s: %s\n", r.Order, r.Because)
	fmt.Println(r.Member)
	// Output:
	// remove first: it has the new member's peer URL
	// voter 4 (m3, https://10.0.0.3:2380)
}

// Transfer leadership before you drain the leader's host.
func ExampleMoveLeader() {
	client := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380") // etcdjoin.Dial in real use
	leader, err := member.MoveLeader(context.Background(), client, 3, member.Config{Logger: slog.Default()})    // ID 0 would select the best candidate
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(leader)
	// Output:
	// voter 3 (m3, https://10.0.0.3:2380)
}
