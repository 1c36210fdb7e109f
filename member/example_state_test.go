package member_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/member/statefile"
)

// A join saves its next action. After a crash, the next process knows that a join is pending and
// which member entry is its own.
func ExampleState() {
	dir, err := os.MkdirTemp("", "state") // in production, use a directory that survives a reboot
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(dir)
	state := statefile.File{Path: filepath.Join(dir, "join.json")}
	c := clustertest.NewInstant("https://10.0.0.1:2380")
	printState := func(when string) {
		pending, err := state.Pending(context.Background()) // manifest.Spec.Found also checks this
		intent, _ := state.Load(context.Background())
		fmt.Printf("%s: pending %t, next action %q, member %s (%v)\n", when, pending, intent.Do, intent.MemberID, err)
	}
	join := func(config member.Config) error {
		config.State = state
		joiner, err := learner.NewJoiner(c, "cp-2", config)
		if err != nil {
			return err
		}
		_, err = joiner.Join(context.Background(), "https://10.0.0.2:2380")
		return err
	}
	printState("initially")
	_ = join(member.Config{Logger: slog.Default(), OnFailure: member.Keep, Start: func(context.Context, member.StartSpec) error { return errors.New("the image is not there yet") }})
	printState("after a failed start")
	fmt.Println(join(member.Config{Logger: slog.Default(), Start: c.Start}))
	printState("joined")
	// Output:
	// initially: pending false, next action "", member 0 (<nil>)
	// after a failed start: pending true, next action "start", member 2 (<nil>)
	// <nil>
	// joined: pending false, next action "", member 0 (<nil>)
}
