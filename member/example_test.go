package member_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A directly added voter counts towards the quorum before it has started. VotingJoiner refuses if a
// failed start would cost the quorum, so a second member needs Config.AcceptNoMargin.
func ExampleVotingJoiner() {
	client := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380") // etcdjoin.Dial in real use
	joiner, err := member.NewVotingJoiner(client, "cp-4", member.Config{Logger: slog.Default(), Start: client.Start})
	if err != nil {
		log.Fatal(err)
	}
	result, err := joiner.Join(context.Background(), "https://10.0.0.4:2380")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(result.Voters, "voters")
	// Output: 4 voters
}

// Events can be encoded as JSON. A program chooses which ones to show.
func ExampleConfig_observe() {
	client := clustertest.NewInstant("https://10.0.0.1:2380") // etcdjoin.Dial in real use
	observe := func(e member.Event) {
		switch e.Kind {
		case member.Added:
			text, err := json.Marshal(e.Member)
			if err != nil {
				log.Fatal(err)
			}
			fmt.Println(e.Kind, string(text))
		case member.NoMargin, member.GotVote, member.Served:
			fmt.Printf("%s: %s\n", e.Kind, e.Member)
		}
	}
	joiner, err := learner.NewJoiner(client, "cp-2", member.Config{Logger: slog.Default(), Start: client.Start, Observe: observe})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := joiner.Join(context.Background(), "https://10.0.0.2:2380"); err != nil {
		log.Fatal(err)
	}
	// Output:
	// added {"id":"2","peerURLs":["https://10.0.0.2:2380"],"learner":true}
	// no margin: learner 2 (cp-2, https://10.0.0.2:2380)
	// promoted: voter 2 (cp-2, https://10.0.0.2:2380)
	// serving: voter 2 (cp-2, https://10.0.0.2:2380)
}

// A JoinError says how far the join got, whether the cluster was changed, and
// what the operator should do. Use errors.Is to check the reason.
func ExampleJoinError() {
	client := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380") // etcdjoin.Dial in real use
	joiner, err := learner.NewJoiner(client, "m2", member.Config{Logger: slog.Default(), Start: client.Start})  // member 2 already has the name m2
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err = joiner.Join(ctx, "https://10.0.0.4:2380")
	if join, ok := errors.AsType[*member.JoinError](err); ok {
		fmt.Println("reason:", join.Err)
		fmt.Println("step:", join.Step)
		fmt.Println("changed:", join.Changed)
		fmt.Println("hint:", join.Hint)
	}
	if errors.Is(err, member.ErrNameTaken) {
		fmt.Println("run the installer again with another --name")
	}
	// Output:
	// reason: name in use: voter 2 (m2, https://10.0.0.2:2380)
	// step: check
	// changed: false
	// hint: choose another name
	// run the installer again with another --name
}

// An invalid argument is rejected before any request. The error names the argument and the rule.
func ExampleInputError() {
	_, err := member.NewVotingJoiner(clustertest.NewInstant("https://10.0.0.1:2380"), "cp=2", member.Config{Logger: slog.Default()})
	if input, ok := errors.AsType[*member.InputError](err); ok {
		fmt.Printf("%s %q %s\n", input.Field, input.Value, input.Rule)
	}
	// Output:
	// name "cp=2" must not contain "=" or ",", which etcd's --initial-cluster splits at
}

// An installer with two phases calls Add first and Join later, possibly from another process.
func ExampleEngine_Add() {
	client := clustertest.NewInstant("https://10.0.0.1:2380") // etcdjoin.Dial in real use
	joiner, err := learner.NewJoiner(client, "cp-2", member.Config{Logger: slog.Default()})
	if err != nil {
		log.Fatal(err)
	}
	spec, err := joiner.Add(context.Background(), "https://10.0.0.2:2380")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("start member %s with --initial-cluster=%s\n", spec.MemberID, spec.InitialCluster)
	// A real installer starts etcd here, without waiting until it is ready.
	if err := client.Start(context.Background(), spec); err != nil {
		log.Fatal(err)
	}
	r, err := joiner.Join(context.Background(), "https://10.0.0.2:2380")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(r.Member)
	// Output:
	// start member 2 with --initial-cluster=cp-2=https://10.0.0.2:2380,m1=https://10.0.0.1:2380
	// voter 2 (cp-2, https://10.0.0.2:2380)
}
