package learner_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func ExampleLearnerJoiner_Join() {
	fake := clustertest.NewInstant("https://10.0.0.1:2380") // cluster.NewClient(c, …) in real use
	start := func(ctx context.Context, spec member.StartSpec) error {
		fmt.Println("start etcd --name", spec.Name, "--initial-cluster", spec.InitialCluster)
		return fake.Start(ctx, spec) // write a unit or a manifest in real use
	}
	joiner, err := learner.NewJoiner(fake, "cp-2", member.Config{Logger: slog.Default(), Start: start})
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	r, err := joiner.Join(ctx, "https://10.0.0.2:2380")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Printf("member %s is a voter; quorum: %d of %d, tolerated failures: %d\n", r.Member.ID, r.Quorum, r.Voters, r.Margin)
	// Output:
	// start etcd --name cp-2 --initial-cluster cp-2=https://10.0.0.2:2380,m1=https://10.0.0.1:2380
	// member 2 is a voter; quorum: 2 of 2, tolerated failures: 0
}

// Join is safe to call again: it does only the remaining work.
func ExampleLearnerJoiner_Join_again() {
	fake := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380")
	joiner, err := learner.NewJoiner(fake, "cp-4", member.Config{Logger: slog.Default(), Start: fake.Start})
	if err != nil {
		fmt.Println(err)
		return
	}
	for range 2 {
		r, err := joiner.Join(context.Background(), "https://10.0.0.4:2380")
		fmt.Println(r.Member.ID, "changed the cluster:", r.Changed, err)
	}
	// Output:
	// 4 changed the cluster: true <nil>
	// 4 changed the cluster: false <nil>
}

// A plan says what a join would do next, and writes nothing.
func ExampleLearnerJoiner_plan() {
	fake := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380")
	joiner, err := learner.NewJoiner(fake, "cp-4", member.Config{Logger: slog.Default()})
	if err != nil {
		fmt.Println(err)
		return
	}
	plan, err := joiner.Plan(context.Background(), "https://10.0.0.4:2380")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("next:", plan.Do)
	fmt.Println(plan.Forecast)

	plan, err = joiner.Plan(context.Background(), "https://10.0.0.3:2380") // another member's URL
	fmt.Println(plan.Do, errors.Is(plan.Why, member.ErrOtherName), err)
	fmt.Println("written:", len(fake.Writes()))
	// Output:
	// next: add learner
	// promote (voters: 3 -> 4, quorum: 3, connected now: 3): tolerates the failure of the new voter and 0 more
	// refuse true <nil>
	// written: 0
}

// Another program has added and started a learner. Any host can promote it by its ID.
func ExamplePromote() {
	fake := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380")
	id := fake.AddRaw(cluster.Member{PeerURLs: []string{"https://10.0.0.3:2380"}, Learner: true})
	fake.Restart(id)

	r, err := learner.Promote(context.Background(), fake, id, member.Config{Logger: slog.Default()})
	fmt.Println(r.Member.Role(), r.Margin, err)

	_, err = learner.Promote(context.Background(), fake, 0xbad, member.Config{Logger: slog.Default()})
	fmt.Println(errors.Is(err, member.ErrNoMember))
	// Output:
	// voter 1 <nil>
	// true
}

// A program that introduces learner joins gradually lets its users choose with a feature gate.
func ExampleFeatureGate() {
	gate, err := learner.NewFeatureGate(learner.Alpha) // off by default
	if err != nil {
		fmt.Println(err)
		return
	}
	flags := flag.NewFlagSet("installer", flag.ContinueOnError)
	flags.Var(gate, "feature-gates", "")
	for _, args := range [][]string{nil, {"-feature-gates", "EtcdLearnerMode=true"}} {
		if err := flags.Parse(args); err != nil {
			fmt.Println(err)
			return
		}
		joiner, err := gate.NewJoiner(clustertest.NewInstant("https://10.0.0.1:2380"), "cp-2", member.Config{Logger: slog.Default()})
		fmt.Printf("%s: %T %v\n", gate, joiner, err)
	}
	// Output:
	// EtcdLearnerMode=false: *member.VotingJoiner <nil>
	// EtcdLearnerMode=true: *learner.LearnerJoiner <nil>
}

// A controller saves the Memory that each Step returns, and passes it to the next Step.
func ExampleLearnerJoiner_Step() {
	fake := clustertest.NewInstant("http://10.0.0.1:2380") // cluster.NewClient(c, …) in real use
	host := fake.Host("http://10.0.0.2:2380")
	status := []byte("{}") // stored in the status of the controller's object
	for {
		j, err := learner.NewJoiner(fake, "cp-2", member.Config{Logger: slog.Default(), Start: host.Start, DataDir: host})
		if err != nil {
			log.Fatal(err)
		}
		var memory member.Memory
		if err := json.Unmarshal(status, &memory); err != nil {
			log.Fatal(err)
		}
		step, err := j.Step(context.Background(), "http://10.0.0.2:2380", memory)
		if err != nil {
			log.Fatal(member.ReasonOf(err), err) // no further step can help
		}
		if step.Did != member.DoWait {
			fmt.Println(step.Did)
		}
		if step.Did == member.DoDone {
			return
		}
		status, _ = json.Marshal(step.Memory)
		time.Sleep(step.After)
	}
	// Output:
	// add learner
	// start
	// promote
	// done
}

// A program on a voter's host finishes an interrupted join.
func ExamplePromoter() {
	fake := clustertest.NewInstant("http://10.0.0.1:2380") // cluster.NewClient(c, …) in real use
	left := fake.AddRaw(cluster.Member{Name: "cp-2", PeerURLs: []string{"http://10.0.0.2:2380"}, Learner: true})
	fake.Restart(left)
	p, err := learner.NewPromoter(fake, 10*time.Second, member.Config{Logger: slog.Default(), Slot: member.EvictStalled})
	if err != nil {
		log.Fatal(err)
	}
	for { // or p.Run(ctx), which is this loop
		learners, err := p.Tend(context.Background())
		if err != nil {
			log.Fatal(err)
		}
		if len(learners) == 0 {
			break
		}
		if t := learners[0]; t.Did != member.DoWait {
			fmt.Println(t.Did, t.Member.ID == left)
		}
		time.Sleep(100 * time.Millisecond)
	}
	// Output:
	// promote true
	// done true
}
