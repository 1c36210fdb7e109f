package member_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// One machine replaces another. The plan and the result report whether the add or the removal comes
// first, and why.
func ExampleEngine_Replace() {
	c := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380")
	joiner, err := learner.NewJoiner(c, "cp-4", member.Config{Logger: slog.Default(), Start: c.Start})
	if err != nil {
		fmt.Println(err)
		return
	}
	plan, err := joiner.PlanReplace(context.Background(), 3, "https://10.0.0.4:2380")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Printf("%s: %s\n", plan.Order, plan.Because)
	r, err := joiner.Replace(context.Background(), 3, "https://10.0.0.4:2380")
	if err != nil {
		fmt.Println(err)
		return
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
	c := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380")
	c.Wipe(3)
	host := c.Host("https://10.0.0.3:2380")
	joiner, err := learner.NewJoiner(c, "m3", member.Config{Logger: slog.Default(), Start: host.Start, DataDir: host})
	if err != nil {
		fmt.Println(err)
		return
	}
	r, err := joiner.Replace(context.Background(), 3, "https://10.0.0.3:2380")
	fmt.Printf("%s: %s (%v)\n", r.Order, r.Because, err)
	fmt.Println(r.Member)
	// Output:
	// remove first: it has the new member's peer URL (<nil>)
	// voter 4 (m3, https://10.0.0.3:2380)
}

// Transfer leadership before you drain the leader's host.
func ExampleMoveLeader() {
	c := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380")
	leader, err := member.MoveLeader(context.Background(), c, 3, member.Config{Logger: slog.Default()}) // ID 0 would select the best candidate
	fmt.Println(leader, err)
	// Output:
	// voter 3 (m3, https://10.0.0.3:2380) <nil>
}
