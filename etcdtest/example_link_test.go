package etcdtest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// A web server responds at the future address of a node, like a load balancer that rejects unknown
// requests with 403.
func ExampleLink_Serve() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	address := etcdtest.NewLink(t, "")
	visits := address.Serve(etcdtest.Answer{
		Status: http.StatusForbidden,
		Header: http.Header{"Server": {"nginx"}},
	})

	resp, err := http.Get(address.URL() + "/members")
	if err != nil {
		fmt.Println(err)
		return
	}
	resp.Body.Close()
	fmt.Println(resp.StatusCode, resp.Header.Get("Server"))
	fmt.Println(visits.Count("/members"), "request for /members,", visits.Count("/raft"), "for /raft")
	// Output:
	// 403 nginx
	// 1 request for /members, 0 for /raft
}

// By mistake, the peer URL of a new node leads to an existing voter.
func ExampleLink_LeadTo() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 1, etcdtest.WithLinks())
	node := cluster.NewServer("node-2")
	node.Link().LeadTo(cluster.Servers()[0].ListenPeerURL)

	resp, err := http.Get(node.PeerURL + "/version")
	if err != nil {
		fmt.Println(err)
		return
	}
	resp.Body.Close()
	fmt.Println(resp.StatusCode, "from a node that does not run:", !node.Running())
	// Output: 200 from a node that does not run: true
}

// A delayed request takes effect after its client has timed out.
func ExampleLink_Freeze() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 1)
	link := etcdtest.NewLink(t, cluster.Leader().ClientURL)
	client := cluster.ClientAt(link.URL())
	_, _ = client.Get(t.Context(), "k") // opens the connection

	link.Freeze()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second) // long enough to send the request
	defer cancel()
	_, err := client.MemberAddAsLearner(ctx, []string{"http://127.0.0.1:1"})
	fmt.Println("timed out:", errors.Is(err, context.DeadlineExceeded))
	fmt.Println("members:", memberCount(t.Context(), cluster.Client()))

	link.Heal()
	for memberCount(t.Context(), cluster.Client()) == 1 {
		time.Sleep(10 * time.Millisecond)
	}
	fmt.Println("members, later:", memberCount(t.Context(), cluster.Client()))
	// Output:
	// timed out: true
	// members: 1
	// members, later: 2
}

func memberCount(ctx context.Context, client *clientv3.Client) int {
	list, err := client.MemberList(ctx)
	if err != nil {
		return -1
	}
	return len(list.Members)
}

// A one-way firewall: the joiner can connect to the voters, but they cannot connect to the joiner.
func ExampleWithLinks() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 1, etcdtest.WithLinks())
	node := cluster.NewServer("node-2")
	cluster.AddLearner(node)
	node.Link().Drop() // or Refuse, Cut, Freeze
	if err := node.Start(cluster.InitialCluster(node)); err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("the learner still catches up:", node.WaitServing(t.Context()) == nil)
	// Output: the learner still catches up: true
}

// Cut only the raft connections from the second server to the first. Other requests of the second
// server, and all connections of the third, still pass.
func ExampleOnlyFrom() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 3, etcdtest.WithLinks(), etcdtest.WithVersion(processRelease))
	first, second := cluster.Servers()[0], cluster.Servers()[1]
	first.Link().Cut(etcdtest.OnlyFrom(second), etcdtest.OnlyRaft())
}
