package member_test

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

// process joins as one process of a host does, with a State that outlives it.
func process(ctx context.Context, fake *clustertest.Cluster, state *member.MemoryState, d *crashPoint, url string, change ...func(*member.Config)) (r member.Result, err error) {
	d.plays(ctx, func(ctx context.Context) {
		var j *learner.LearnerJoiner
		if j, err = d.joiner(fake, state, url, change...); err == nil {
			r, err = j.Join(ctx, url)
		}
	})
	return r, err
}

// dies runs a join that is killed at a point, and reports whether it reached that point.
func dies(ctx context.Context, fake *clustertest.Cluster, state *member.MemoryState, at, url string) bool {
	d := &crashPoint{at: at}
	_, _ = process(ctx, fake, state, d, url)
	return d.died()
}

func pending(t *testing.T, state *member.MemoryState) bool {
	t.Helper()
	p, err := state.Pending(t.Context())
	require.NoError(t, err)
	return p
}

// failing lets the server's start fail, so that the join is undone by its policy.
func failing(c *member.Config) {
	c.Start = func(context.Context, member.StartSpec) error { return errors.New("no such image") }
}

// The saved state must always be true, and holds the member ID once the add has returned. If the
// next join fails, it removes that member, but keeps an entry of unknown origin.
func TestStateIdentifiesOwnEntryAfterCrashAtAnyPoint(t *testing.T) {
	var points []string
	synctest.Test(t, func(t *testing.T) {
		fake, state, d := clusterOf(3), &member.MemoryState{}, &crashPoint{}
		_, err := process(t.Context(), fake, state, d, newMember)
		require.NoError(t, err)
		assert.False(t, pending(t, state), "it is done")
		points = d.seen
	})
	require.Contains(t, points, "add 1 after")
	require.Contains(t, points, "promote 1 before")
	require.Contains(t, points, "save 3 after")
	for _, point := range points {
		for name, then := range map[string]func(*member.Config){"goes on": nil, "fails": failing} {
			t.Run(point+", and the next one "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { diesAt(t, point, then) })
			})
		}
	}
}

func diesAt(t *testing.T, point string, then func(*member.Config)) {
	fake, state := clusterOf(3), &member.MemoryState{}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.True(t, dies(ctx, fake, state, point, newMember))
	note, err := state.Load(t.Context())
	require.NoError(t, err)
	entry, listed := ours(fake)
	assert.Equal(t, listed, listed && pending(t, state) || listed && !entry.Learner, "an entry is in the list, and nothing is noted")
	known := note.MemberID != 0
	if known {
		assert.Equal(t, entry.ID, note.MemberID)
		assert.True(t, note.Added)
	}

	second := &crashPoint{}
	change := []func(*member.Config){}
	if then != nil {
		change = append(change, then)
	}
	_, err = process(t.Context(), fake, state, second, newMember, change...)
	after, still := ours(fake)
	switch {
	case then == nil:
		require.NoError(t, err)
		assert.False(t, after.Learner)
		assert.False(t, pending(t, state))
	case err == nil: // already promoted and running
		assert.False(t, after.Learner)
	case listed && known && !entry.Started():
		assert.False(t, still, "it was ours by its ID, and is undone")
		assert.False(t, pending(t, state))
	case listed && !entry.Started():
		assert.True(t, still, "nobody knows whose it is: it stays")
		assert.True(t, pending(t, state))
	case listed:
		assert.True(t, still, "it has run, and stays by the policy")
		assert.True(t, pending(t, state))
	default:
		assert.False(t, still)
		assert.False(t, pending(t, state))
	}
	assert.Len(t, fake.LiveVoters(), 3+map[bool]int{true: 1}[still && !after.Learner])
}

// After a crash before the ID was saved, the next join adopts the entry with a warning.
func TestFailedJoinUndoesEarlierAddOnlyIfIDWasSaved(t *testing.T) {
	for point, tc := range map[string]struct {
		stays   bool
		warning string
		stops   int
	}{
		"add 1 after":    {true, "or from another client; the join uses it, and keeps it on failure", 0},
		"save 2 after":   {false, "", 1}, // the hook has failed, and may have started something
		"start 1 before": {false, "", 1}, // the same
	} {
		t.Run(point, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake, state := clusterOf(3), &member.MemoryState{}
				require.True(t, dies(t.Context(), fake, state, point, newMember))
				var lines []string
				_, err := process(t.Context(), fake, state, &crashPoint{}, newMember, failing, collectWarnings(&lines))
				require.ErrorContains(t, err, "no such image")
				_, listed := ours(fake)
				assert.Equal(t, tc.stays, listed)
				assert.Contains(t, fmt.Sprint(lines), tc.warning)
				assert.Equal(t, tc.stops, fake.Count(clustertest.OpStop))
			})
		})
	}
}

func ours(fake *clustertest.Cluster) (cluster.Member, bool) {
	for _, m := range fake.Members() {
		if m.PeerURLs[0] == newMember {
			return m, true
		}
	}
	return cluster.Member{}, false
}

// collectWarnings collects the warnings of a join in lines.
func collectWarnings(lines *[]string) func(*member.Config) {
	return func(c *member.Config) {
		c.Observe = func(e member.Event) {
			if e.Kind == member.Warned {
				*lines = append(*lines, e.Text)
			}
		}
	}
}

// The host's address changes between the add and the start. Without a State, the old learner blocks
// the learner slot permanently.
func TestJoinWithStateRemovesOwnLearnerAtFormerAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, state := clusterOf(3), &member.MemoryState{}
		require.True(t, dies(t.Context(), fake, state, "save 3 before", hostURL(8)))
		require.Len(t, fake.Members(), 4)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := process(ctx, fake, &member.MemoryState{}, &crashPoint{}, newMember)
		require.ErrorIs(t, err, member.ErrSlotTaken, "without the State")

		r, err := process(t.Context(), fake, state, &crashPoint{}, newMember)
		require.NoError(t, err)
		assert.Equal(t, 4, r.Voters)
		assert.Len(t, fake.Members(), 4)
		assert.False(t, pending(t, state))
	})
}

// The state is of another cluster, unreadable or wrong. A successful join clears it.
func TestJoinReportsAndIgnoresInvalidState(t *testing.T) {
	note := func(change func(*member.Intent)) member.Intent {
		n := member.Intent{Do: member.DoAddLearner, At: time.Now(), Name: "new", PeerURLs: []string{newMember}, ClusterID: clustertest.ClusterID, MemberID: 3, Added: true}
		change(&n)
		return n
	}
	for name, tc := range map[string]struct {
		note    member.Intent
		fail    error
		warning string
	}{
		"of another cluster": {note: note(func(n *member.Intent) { n.ClusterID = 0xbad }), warning: "saved state: it belongs to cluster bad"},
		"of one removed":     {note: note(func(n *member.Intent) { n.MemberID = 77 }), warning: "member 4d is not in the member list"},
		"damaged":            {fail: errors.New("the state file is damaged"), warning: "ignoring the saved state, which cannot be read: the state file is damaged"},
		"of a voter":         {note: note(func(*member.Intent) {})}, // member 3 is no learner: nothing is done to it
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake, state := clusterOf(3), &broken{load: tc.fail}
				require.NoError(t, state.MemoryState.Save(t.Context(), tc.note))
				var lines []string
				host := fake.Host(newMember)
				config := member.Config{Start: host.Start, State: state}
				collectWarnings(&lines)(&config)
				j, err := learner.NewJoiner(fake, "new", config)
				require.NoError(t, err)
				r, err := j.Join(t.Context(), newMember)
				require.NoError(t, err)
				assert.Equal(t, 4, r.Voters)
				if tc.warning != "" {
					assert.Contains(t, fmt.Sprint(lines), tc.warning)
				}
				n, err := state.MemoryState.Load(t.Context())
				require.NoError(t, err)
				assert.True(t, n.None())
			})
		})
	}
}

// broken is a State that cannot be read, or written.
type broken struct {
	member.MemoryState
	load, save, clear error
}

func (b *broken) Load(ctx context.Context) (member.Intent, error) {
	if b.load != nil {
		return member.Intent{}, b.load
	}
	return b.MemoryState.Load(ctx)
}

func (b *broken) Save(ctx context.Context, n member.Intent) error {
	if b.save != nil && !n.None() {
		return b.save
	}
	if b.clear != nil && n.None() {
		return b.clear
	}
	return b.MemoryState.Save(ctx, n)
}

func TestJoinFailsBeforeAnyWriteIfStateCannotBeSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(3)
		state := &broken{save: errors.New("no space left on device")}
		j, err := learner.NewJoiner(fake, "new", member.Config{Start: fake.Start, State: state})
		require.NoError(t, err)
		_, err = j.Join(t.Context(), newMember)
		require.ErrorIs(t, err, member.ErrHook)
		require.ErrorContains(t, err, "no space left on device")
		assert.Empty(t, fake.Writes())

		var lines []string
		config := member.Config{Start: fake.Host(newMember).Start, State: &broken{clear: errors.New("read-only file system")}}
		collectWarnings(&lines)(&config)
		j, err = learner.NewJoiner(fake, "new", config)
		require.NoError(t, err)
		_, err = j.Join(t.Context(), newMember)
		require.NoError(t, err, "it votes, whatever becomes of the note")
		assert.Contains(t, fmt.Sprint(lines), "cannot clear the saved state")
	})
}

func TestPlanDoesNotSaveState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, state := clusterOf(1), &member.MemoryState{}
		j, err := learner.NewJoiner(fake, "new", member.Config{Start: fake.Start, State: state})
		require.NoError(t, err)
		_, err = j.Plan(t.Context(), newMember)
		require.NoError(t, err)
		assert.False(t, pending(t, state))
	})
}

// The pending join has an entry, or an add that may still be applied.
func TestAbortClearsPendingJoin(t *testing.T) {
	abort := func(t *testing.T, fake *clustertest.Cluster, state *member.MemoryState) error {
		j, err := learner.NewJoiner(fake, "new", member.Config{State: state})
		require.NoError(t, err)
		return j.Abort(t.Context(), newMember)
	}
	synctest.Test(t, func(t *testing.T) {
		fake, state := clusterOf(3), &member.MemoryState{}
		require.True(t, dies(t.Context(), fake, state, "save 2 after", newMember))
		require.NoError(t, abort(t, fake, state))
		assert.Len(t, fake.Members(), 3)
		assert.False(t, pending(t, state))

		require.True(t, dies(t.Context(), fake, state, "save 2 after", hostURL(8)))
		require.Len(t, fake.Members(), 4)
		require.NoError(t, abort(t, fake, state), "under its former address, too")
		assert.Len(t, fake.Members(), 3)
		assert.False(t, pending(t, state))

		require.True(t, dies(t.Context(), fake, state, "add 1 before", newMember))
		require.ErrorIs(t, abort(t, fake, state), member.ErrUndecided, "nobody knows what became of it")
		assert.True(t, pending(t, state))
		time.Sleep(cluster.UnseenAfter)
		require.NoError(t, abort(t, fake, state))
		assert.False(t, pending(t, state))
	})
}

func TestUndoKeepsLearnerWithUndecidedPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, state := clusterOf(3), &member.MemoryState{}
		require.True(t, dies(t.Context(), fake, state, "promote 1 before", newMember))
		_, err := process(t.Context(), fake, state, &crashPoint{}, newMember, failing, func(c *member.Config) { c.OnFailure = member.Undo })
		require.ErrorContains(t, err, "was kept: it may already be a voter")
		_, listed := ours(fake)
		assert.True(t, listed)
		assert.True(t, pending(t, state))
	})
}

func TestStateStaysPendingAcrossAddAndStepsUntilJoinEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, state := clusterOf(3), &member.MemoryState{}
		j, err := learner.NewJoiner(fake, "new", member.Config{State: state, Start: fake.Host(newMember).Start})
		require.NoError(t, err)
		_, err = j.Add(t.Context(), newMember)
		require.NoError(t, err)
		assert.True(t, pending(t, state))
		_, err = j.Join(t.Context(), newMember)
		require.NoError(t, err)
		assert.False(t, pending(t, state))

		url, memory, was := hostURL(8), member.Memory{}, false
		j, err = learner.NewJoiner(fake, "eighth", member.Config{State: state, Start: fake.Host(url).Start})
		require.NoError(t, err)
		for {
			r, err := j.Step(t.Context(), url, memory)
			require.NoError(t, err)
			if r.Did == member.DoDone {
				break
			}
			was = was || pending(t, state)
			memory = r.Memory
			time.Sleep(r.After)
		}
		assert.True(t, was)
		assert.False(t, pending(t, state))
	})
}
