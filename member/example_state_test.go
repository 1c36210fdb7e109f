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
	dir, err := os.MkdirTemp("", "state") // a directory that outlives a reboot, in real use
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(dir)
	state := statefile.File{Path: filepath.Join(dir, "join.json")}
	c := clustertest.NewInstant("https://10.0.0.1:2380")
	tell := func(when string) {
		pending, err := state.Pending(context.Background()) // Found in package manifest also checks this
		note, _ := state.Load(context.Background())
		fmt.Printf("%s: pending %t, before %q, of member %s (%v)\n", when, pending, note.Do, note.MemberID, err)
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
	tell("at first")
	_ = join(member.Config{Logger: slog.Default(), OnFailure: member.Keep, Start: func(context.Context, member.StartSpec) error { return errors.New("the image is not there yet") }})
	tell("a start that failed")
	fmt.Println(join(member.Config{Logger: slog.Default(), Start: c.Start}))
	tell("joined")
	// Output:
	// at first: pending false, before "", of member 0 (<nil>)
	// a start that failed: pending true, before "start", of member 2 (<nil>)
	// <nil>
	// joined: pending false, before "", of member 0 (<nil>)
}
