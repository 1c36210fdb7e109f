package learner_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// gaps are the delays between two concurrent calls: zero, between a read and its write, and so on.
var gaps = []time.Duration{0, 400 * time.Microsecond, 3 * time.Millisecond, 50 * time.Millisecond}

// bothEnd runs two functions concurrently and returns their errors.
func bothEnd(gap time.Duration, one, other func() error) [2]error {
	ended := make(chan error)
	go func() { ended <- one() }()
	time.Sleep(gap)
	second := other()
	return [2]error{<-ended, second}
}

// A controller briefly has two leaders, each with its own memory.
func TestTwoOperatorsSteppingSameOperationBothSucceed(t *testing.T) {
	for name, verb := range stepVerbs {
		for _, gap := range gaps {
			t.Run(fmt.Sprintf("%s, %s apart", name, gap), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake := clustertest.New(a, b, c)
					verb.before(fake)
					steps := func() error { return verb.steps(t.Context(), fake, false) }
					errs := bothEnd(gap, steps, steps)
					require.NoError(t, errors.Join(errs[:]...))
					verb.after(t, fake)
					assert.Len(t, fake.LiveVoters(), len(fake.Members()))
					assert.False(t, fake.QuorumLost())
					assert.Empty(t, fake.VotesGivenToDead())
				})
			})
		}
	}
}

// byNumber are the operations on one member, by its ID or its URL.
var byNumber = map[string]func(context.Context, *clustertest.Cluster) error{
	"promote": func(ctx context.Context, fake *clustertest.Cluster) error {
		_, err := learner.Promote(ctx, fake, theLearner, member.Config{})
		return err
	},
	"remove": func(ctx context.Context, fake *clustertest.Cluster) error {
		return member.Remove(ctx, fake, theLearner, member.Config{})
	},
	"leave": func(ctx context.Context, fake *clustertest.Cluster) error {
		host := fake.Host(d)
		return member.Leave(ctx, fake, theLearner, member.Config{Stop: host.Stop, DataDir: host})
	},
	"join": func(ctx context.Context, fake *clustertest.Cluster) error {
		_, err := join(ctx, fake, d, "new", func(c *member.Config) { c.Rejoin = false })
		return err
	},
	"abort": func(ctx context.Context, fake *clustertest.Cluster) error {
		host := fake.Host(d)
		j, err := learner.NewJoiner(fake, "new", member.Config{Stop: host.Stop, DataDir: host, AlsoVoter: true})
		if err != nil {
			return err
		}
		return j.Abort(ctx, d)
	},
}

// Each operation succeeds or reports that the other one was faster.
func TestConcurrentOperationsOnOneLearnerEndConsistently(t *testing.T) {
	quicker := []error{member.ErrGone, member.ErrNoMember, member.ErrRemoved}
	for one, first := range byNumber {
		for other, second := range byNumber {
			for _, gap := range gaps {
				t.Run(fmt.Sprintf("%s and %s, %s apart", one, other, gap), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						fake := clustertest.New(a, b, c)
						aLearnerRuns(fake)
						ctx := inTime(t, 10*time.Minute)
						for _, err := range bothEnd(gap, func() error { return first(ctx, fake) }, func() error { return second(ctx, fake) }) {
							if err != nil {
								assert.Condition(t, func() bool {
									for _, why := range quicker {
										if errors.Is(err, why) {
											return true
										}
									}
									return false
								}, "%v", err)
							}
						}
						m, listed := fake.Member(theLearner)
						assert.Equal(t, !listed, one != "promote" && one != "join" || other != "promote" && other != "join")
						assert.False(t, listed && m.Learner)
						assert.Len(t, fake.LiveVoters(), len(fake.Members()))
						assert.False(t, fake.QuorumLost())
						assert.Empty(t, fake.VotesGivenToDead())
					})
				})
			}
		}
	}
}

func TestConcurrentRemovesKeepQuorum(t *testing.T) {
	for _, gap := range gaps {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New(a, b, c, d)
			fake.Kill(4)
			time.Sleep(time.Minute)
			leaves := func(id cluster.ID) func() error {
				return func() error {
					return member.Remove(inTime(t, 10*time.Minute), fake, id, member.Config{StallTimeout: time.Minute})
				}
			}
			errs := bothEnd(gap, leaves(2), leaves(3))
			assert.False(t, fake.QuorumLost(), "%v", errs)
			assert.True(t, (errs[0] == nil) != (errs[1] == nil), "%v", errs)
			assert.Len(t, fake.LiveVoters(), 2)
		})
	}
}
