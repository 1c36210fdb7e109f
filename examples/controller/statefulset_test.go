package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// A pod is a server with its volume, in memory or as a real process.
type pod interface {
	start(context.Context, Key) // leaves a running server alone
	ready(context.Context) bool
	Kill()
	Wipe()
}

type pace struct {
	restartEvery time.Duration // of the supervisor
	giveUpAfter  time.Duration // for a voter that is down, and for a stalled learner
	patience     time.Duration // of the test
	minPause     time.Duration // between two passes
}

// A statefulSet has a ConfigMap, and a supervisor that starts each stopped pod that has a key.
type statefulSet struct {
	pace
	t          *testing.T
	controller PodController // each pass gets a copy, with the decoded status
	status     []byte
	members    []Member
	pods       map[string]pod
	starting   chan struct{} // a lock that can be held while virtual time passes

	mu        sync.Mutex
	keys      map[string]Key
	discarded []string
	skipSeal  bool
	killedAt  map[string]bool // the changes after which the controller was killed; nil if it is never killed
}

var errKilled = errors.New("the controller was killed")

// run starts the supervisor. The first members have founded the cluster, and their keys are unsealed.
func (s *statefulSet) run(etcd cluster.Client, founders int) {
	s.keys, s.status, s.starting = map[string]Key{}, []byte("{}"), make(chan struct{}, 1)
	var initial []string
	for _, m := range s.members[:founders] {
		initial = append(initial, m.Name+"="+m.PeerURL)
	}
	for _, m := range s.members[:founders] {
		s.keys[m.Name] = Key{Member: m, InitialCluster: strings.Join(initial, ",")}
	}
	s.controller = PodController{
		Etcd: etcd, Keys: s, Discard: s.discard,
		Config: func(Member) member.Config {
			return member.Config{StallTimeout: s.giveUpAfter, MayPromote: s.assertSealed}
		},
		Dead: func(ctx context.Context, m Member, outOfContact time.Duration) bool {
			return outOfContact >= s.giveUpAfter && !s.pods[m.Name].ready(ctx)
		},
	}
	var supervisor sync.WaitGroup
	supervisor.Go(func() {
		for ctx := s.t.Context(); ctx.Err() == nil; time.Sleep(s.restartEvery) {
			s.withoutRestarts(func() { s.start(s.members...) })
		}
	})
	s.t.Cleanup(supervisor.Wait)
}

func (s *statefulSet) withoutRestarts(do func()) {
	s.starting <- struct{}{}
	defer func() { <-s.starting }()
	do()
}

func (s *statefulSet) start(members ...Member) {
	for _, m := range members {
		if key := s.key(m.Name); key != (Key{}) {
			s.pods[m.Name].start(s.t.Context(), key)
		}
	}
}

func (s *statefulSet) deletePods(members ...Member) {
	s.withoutRestarts(func() {
		for _, m := range members {
			s.pods[m.Name].Kill()
		}
	})
}

func (s *statefulSet) deleteVolumes(members ...Member) {
	s.withoutRestarts(func() {
		for _, m := range members {
			s.pods[m.Name].Kill()
			s.pods[m.Name].Wipe()
		}
	})
}

func (s *statefulSet) key(name string) Key {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys[name]
}

func (s *statefulSet) List(context.Context) ([]Key, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.keys)), nil
}

func (s *statefulSet) Save(_ context.Context, key Key) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, found := s.keys[key.Name]; found && s.skipSeal {
		key.InitialCluster = old.InitialCluster
	}
	s.keys[key.Name] = key
	return s.killOnceAfter("save", key)
}

func (s *statefulSet) Delete(_ context.Context, key Key) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.keys, key.Name)
	return s.killOnceAfter("delete", key)
}

func (s *statefulSet) discard(ctx context.Context, m Member) error {
	snapshot, err := cluster.Look(ctx, s.controller.Etcd)
	if err != nil {
		return err
	}
	_, listed := m.in(snapshot)
	assert.False(s.t, listed, "the storage of the listed member %s is discarded", m.Name)
	s.deleteVolumes(m)
	s.discarded = append(s.discarded, m.Name)
	return s.killOnceAfter("discard", s.key(m.Name))
}

func (s *statefulSet) assertSealed(_ context.Context, m cluster.Member) error {
	assert.NotContains(s.t, s.key(m.Name).InitialCluster, ",", "the key must be sealed before the promotion")
	return nil
}

func (s *statefulSet) killOnceAfter(change ...any) error {
	if s.killedAt == nil || s.killedAt[fmt.Sprint(change...)] {
		return nil
	}
	s.killedAt[fmt.Sprint(change...)] = true
	return errKilled
}

// pass reconciles once with a new controller. A killed controller does not save its status.
func (s *statefulSet) pass(replicas int) (time.Duration, error) {
	c := s.controller
	require.NoError(s.t, json.Unmarshal(s.status, &c.Status))
	after, err := c.Reconcile(s.t.Context(), s.members[:replicas])
	if s.killedAt != nil {
		snapshot, _ := cluster.Look(s.t.Context(), c.Etcd)
		roles := map[cluster.ID]bool{}
		for _, m := range snapshot.Members {
			roles[m.ID] = m.Learner
		}
		err = errors.Join(err, s.killOnceAfter(replicas, len(s.discarded), roles, snapshot.Leader))
	}
	if errors.Is(err, errKilled) {
		return time.Millisecond, err
	}
	status, encodeErr := json.Marshal(c.Status)
	require.NoError(s.t, encodeErr)
	s.status = status
	return after, err
}

// reconcileFor reconciles until the controller is done or the time is over. It returns the errors of all passes.
func (s *statefulSet) reconcileFor(limit time.Duration, replicas int) (done bool, all error) {
	for began := time.Now(); time.Since(began) < limit; {
		after, err := s.pass(replicas)
		all = errors.Join(all, err)
		if after == 0 {
			return true, all
		}
		time.Sleep(max(min(after, s.restartEvery), s.minPause)) // the events of a pod also trigger a pass
	}
	return false, all
}

// scale reaches each number of replicas in turn, and returns the final member IDs in the order of the pods.
func (s *statefulSet) scale(replicas ...int) (ids []cluster.ID) {
	s.t.Helper()
	for _, n := range replicas {
		done, err := s.reconcileFor(s.patience, n)
		require.True(s.t, done, "%d replicas; status: %s; errors: %v", n, s.status, err)
		snapshot, err := cluster.Look(s.t.Context(), s.controller.Etcd)
		require.NoError(s.t, err)
		require.Len(s.t, snapshot.Members, n)
		require.Len(s.t, s.keys, n)
		ids = nil
		for _, m := range s.members[:n] {
			entry, _ := m.in(snapshot)
			require.True(s.t, entry.Voting(), m.Name)
			ids = append(ids, entry.ID)
		}
	}
	return ids
}

// podStories run both in memory and with real servers.
var podStories = map[string]struct {
	founders int
	run      func(*testing.T, *statefulSet)
}{
	"1 to 3 to 5 to 1 to 3 with kept volumes": {1, func(t *testing.T, s *statefulSet) {
		s.scale(3, 5)
		s.controller.Discard = nil
		s.scale(1)
		s.controller.Discard, s.discarded = s.discard, nil
		s.scale(3)
		assert.Equal(t, []string{s.members[1].Name, s.members[2].Name}, slices.Compact(s.discarded))
	}},
	"deleted volume": {3, func(t *testing.T, s *statefulSet) {
		before := s.scale(3)
		s.deleteVolumes(s.members[0])
		after := s.scale(3)
		assert.NotEqual(t, before[0], after[0])
		assert.Equal(t, before[1:], after[1:])
		assert.Equal(t, []string{s.members[0].Name}, slices.Compact(s.discarded))
	}},
	"restart of a member without storage": {2, func(t *testing.T, s *statefulSet) {
		name := s.members[2].Name
		s.withoutRestarts(func() { s.pods[name] = withoutStorage{s.pods[name]} })
		before := s.scale(3)
		s.controller.Discard = nil
		s.deletePods(s.members[2])
		after := s.scale(3)
		assert.Equal(t, before[:2], after[:2])
		assert.NotEqual(t, before[2], after[2])
	}},
	"restart of all members": {3, func(t *testing.T, s *statefulSet) {
		before := s.scale(3)
		s.deletePods(s.members[:3]...)
		assert.Equal(t, before, s.scale(3))
		assert.Empty(t, s.discarded)
	}},
	"controller killed at each change": {1, func(t *testing.T, s *statefulSet) {
		s.killedAt = map[string]bool{}
		before := s.scale(3)
		s.deleteVolumes(s.members[0])
		assert.NotEqual(t, before[0], s.scale(3, 1)[0])
		assert.GreaterOrEqual(t, len(s.killedAt), 3*4+3*3, "three joins with four changes, and three removals with three")
	}},
}

// withoutStorage is a pod with an emptyDir.
type withoutStorage struct{ pod }

func (p withoutStorage) Kill() {
	p.pod.Kill()
	p.Wipe()
}
