package member_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// Any host can remove a live or dead member; the caller then stops its server. Remove refuses if
// the other voters would lose the quorum.
func ExampleRemove() {
	c := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380")
	c.Kill(3)
	err := member.Remove(context.Background(), c, 2, member.Config{Logger: slog.Default()})
	fmt.Println("live voter refused:", errors.Is(err, member.ErrQuorumAtRisk))
	fmt.Println("dead voter:", member.Remove(context.Background(), c, 3, member.Config{Logger: slog.Default()}))
	fmt.Println(len(c.Members()), "members remain")
	// Output:
	// live voter refused: true
	// dead voter: <nil>
	// 2 members remain
}

// Leave removes the member and then stops its server. In the opposite order, a cluster of two would
// lose its quorum.
func ExampleLeave() {
	c := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380")
	host := c.Host("https://10.0.0.2:2380")
	err := member.Leave(context.Background(), c, 2, member.Config{Logger: slog.Default(), StopMember: host.StopMember, DataDir: host})
	fmt.Println(err, len(c.Members()), host.Running())
	// Output: <nil> 1 false
}

// Abort cancels a join after Add. It refuses once the member is a voter: use Remove for that.
func ExampleEngine_Abort() {
	c := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380")
	host := c.Host("https://10.0.0.4:2380")
	joiner, err := learner.NewJoiner(c, "cp-4", member.Config{Logger: slog.Default(), Start: host.Start, StopMember: host.StopMember, DataDir: host})
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = joiner.Add(context.Background(), "https://10.0.0.4:2380")
	fmt.Println(len(c.Members()), err)
	err = joiner.Abort(context.Background(), "https://10.0.0.4:2380")
	fmt.Println(len(c.Members()), err)

	err = joiner.Abort(context.Background(), "https://10.0.0.3:2380")
	fmt.Println(errors.Is(err, member.ErrVoter))
	// Output:
	// 4 <nil>
	// 3 <nil>
	// true
}
