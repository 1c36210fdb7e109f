package etcdtest_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// A node joins a cluster by hand, as a learner that is then promoted.
func ExampleStart() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 1)
	node := cluster.NewServer("node-2")
	id := cluster.AddLearner(node)
	if err := node.Start(cluster.InitialCluster(node)); err != nil {
		fmt.Println(err)
		return
	}
	if err := node.WaitServing(t.Context()); err != nil {
		fmt.Println(err)
		return
	}
	cluster.Promote(id)
	fmt.Println("members:", memberCount(t.Context(), cluster.Client()))
	// Output: members: 2
}

// A paused server accepts connections but does not respond. It is then killed, wiped and started
// with empty data.
func ExampleServer_Pause() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 1, etcdtest.WithVersion("3.7.5"))
	voter := cluster.Servers()[0]

	voter.Pause()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	_, err := cluster.Client().Get(ctx, "k")
	fmt.Println("no answer:", errors.Is(err, context.DeadlineExceeded))

	voter.Kill()
	voter.Wipe()
	fmt.Println("exit code:", voter.ExitCode())
	if err := voter.Start(""); err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("serves:", voter.WaitServing(t.Context()) == nil)
	// Output:
	// no answer: true
	// exit code: 137
	// serves: true
}
