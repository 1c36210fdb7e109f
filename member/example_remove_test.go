package member_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// Any host can remove a live or dead member; the caller then stops its server. Remove refuses if
// the other voters would lose the quorum.
func ExampleRemove() {
	ctx := context.Background()
	client := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380") // etcdjoin.Dial in real use
	snapshot, err := cluster.Look(ctx, client)
	if err != nil {
		log.Fatal(err)
	}
	old, found := snapshot.ByURLs([]string{"https://10.0.0.3:2380"})
	if !found {
		log.Fatal("no member has that peer URL")
	}
	if err := member.Remove(ctx, client, old.ID, member.Config{Logger: slog.Default()}); err != nil {
		log.Fatal(err)
	}
	fmt.Println("removed; stop the server of", old.Name)
	// Output: removed; stop the server of m3
}

// Leave removes this host's member and then stops its server. In the opposite order, a cluster of
// two would lose its quorum.
func ExampleLeave() {
	ctx := context.Background()
	client := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380") // etcdjoin.Dial in real use
	host := client.Host("https://10.0.0.2:2380")                                       // the hooks of package manifest in real use
	config := member.Config{Logger: slog.Default(), StopMember: host.StopMember, DataDir: host}
	data, err := config.DataDir.Inspect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if err := member.Leave(ctx, client, data.MemberID, config); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("member %s is removed, and its server is stopped\n", data.MemberID)
	// Output: member 2 is removed, and its server is stopped
}

// Abort cancels a join after Add. It refuses once the member is a voter: use Remove for that.
func ExampleEngine_Abort() {
	const peerURL = "https://10.0.0.2:2380"
	ctx := context.Background()
	client := clustertest.NewInstant("https://10.0.0.1:2380") // etcdjoin.Dial in real use
	host := client.Host(peerURL)                              // the hooks of package manifest in real use
	joiner, err := learner.NewJoiner(client, "cp-2", member.Config{Logger: slog.Default(), StopMember: host.StopMember, DataDir: host})
	if err != nil {
		log.Fatal(err)
	}
	spec, err := joiner.Add(ctx, peerURL)
	if err != nil {
		log.Fatal(err)
	}

	// A later phase of the installation has failed.
	if err := joiner.Abort(ctx, peerURL); err != nil {
		log.Fatal(err)
	}
	fmt.Println("removed learner", spec.MemberID)
	// Output: removed learner 2
}
