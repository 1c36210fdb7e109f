package conformance_test

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/version"
)

// aloneCases begin with one voter.
var aloneCases = []conformance{
	{name: "what a lone voter answers", play: whatALoneVoterAnswers},
	{name: "where nobody is to be asked", play: whereNobodyIsToBeAsked},
	{name: "bad peer URLs", play: badPeerURLs},
	{name: "peer URLs that etcd takes", play: peerURLsThatEtcdTakes},
	{name: "adding a learner again", play: addingALearnerAgain},
	{name: "within one second", play: withinOneSecond},
	{name: "raft members include an unstarted learner", play: raftMembersIncludeUnstartedLearner},
	{name: "removing a ghost", play: removingAGhost, spoils: true, needs: []version.Ability{version.MembersInV3Store}},
	{name: "detecting the v2 API", play: detectingTheV2API, spoils: true},
	{name: "removing", play: removing},
	{name: "promoting what is not there", play: promotingWhatIsNotThere},
	{name: "updating", play: updating},
	{name: "a learner's life", play: aLearnersLife},
	{name: "a removed learner", play: aRemovedLearner},
	{name: "a paused learner gets its vote once it has caught up", play: aPausedLearner, spoils: true},
	{name: "a killed learner gets its vote", play: aKilledLearner, spoils: true},
	{name: "a learner that receives a snapshot", play: aLearnerThatReceivesASnapshot, spoils: true, needs: []version.Ability{version.SilentAfterSnapshot}},
	{name: "a second voter the old way", play: aSecondVoterTheOldWay, spoils: true},
}

func whatALoneVoterAnswers(s *stage) {
	m := s.voters()[0]
	l, err := s.List(s.soon(), own)
	require.NoError(s, err)
	require.Len(s, l.Members, 1)
	e := l.Members[0]
	assert.Equal(s, cluster.Member{
		ID: e.ID, Name: m.name(), PeerURLs: []string{m.peerURL()}, ClientURLs: []string{m.clientURL()},
	}, e)
	assert.NotZero(s, e.ID)
	assert.NotZero(s, l.ClusterID)
	assert.Equal(s, e.ID, l.By)

	st, err := s.Status(s.soon(), at(e))
	require.NoError(s, err)
	assert.NotZero(s, st.Term)
	assert.NotZero(s, st.Applied)
	assert.LessOrEqual(s, st.Applied, st.Index)
	assert.NotZero(s, st.DBSize)
	assert.Equal(s, s.reportedVersion().Can(version.DowngradeInfo), st.Quota != 0)
	assert.Equal(s, cluster.Status{
		ID: e.ID, ClusterID: l.ClusterID, Version: s.reportedVersion().String(), Leader: e.ID,
		Term: st.Term, Index: st.Index, Applied: st.Applied, DBSize: st.DBSize, Quota: st.Quota,
	}, st)

	for name, ask := range map[string]func() (cluster.List, error){
		"list":         func() (cluster.List, error) { return s.List(s.soon(), at(e)) },
		"list at":      func() (cluster.List, error) { return s.ListAt(s.soon(), at(e)) },
		"list at own":  func() (cluster.List, error) { return s.ListAt(s.soon(), own) },
		"peer members": func() (cluster.List, error) { return s.PeerMembers(s.soon(), at(e)) },
	} {
		again, err := ask()
		require.NoError(s, err, name)
		assert.Equal(s, l, again, name)
	}
	readsBy(s, m, e)

	// The peer port rejects an unknown sender and reports its version and cluster ID. An unused
	// address is unreachable.
	replies, err := s.Ask(s.soon(), m.peerURL())
	require.NoError(s, err)
	assert.Equal(s, []cluster.Reply{{Status: 412, Version: s.reportedVersion().String(), ClusterID: l.ClusterID.String()}}, replies)
	_, err = s.Ask(s.soon(), s.machine().peerURL())
	s.unreachable(err, "ask")
	told, err := s.Endpoints(s.soon())
	require.NoError(s, err)
	require.Len(s, told, 1)
	assert.Equal(s, l, told[0].List)
	assert.Equal(s, e.ID, told[0].Status.ID)
	assert.Equal(s, e.ID, told[0].Status.Leader)
	assert.Equal(s, l.ClusterID, told[0].Status.ClusterID)

	require.NoError(s, s.MayChange(s.soon(), at(e)))
	require.NoError(s, s.MayChange(s.soon(), own))
	behind, err := s.Barrier(s.soon(), at(e))
	require.NoError(s, err)
	conn := behind.Conn
	assert.NotEmpty(s, conn)
	behind.Conn = ""
	assert.Equal(s, l, behind, "the list of the server that committed it")
	again, err := s.Barrier(s.soon(), at(e))
	require.NoError(s, err)
	assert.Equal(s, conn, again.Conn, "one connection carries both")
	after, err := s.Status(s.soon(), at(e))
	require.NoError(s, err)
	assert.Greater(s, after.Index, st.Index, "a barrier is an entry")
	assert.Equal(s, st.Term, after.Term)

	for _, url := range []string{"", m.metricsURL()} {
		metrics, err := s.Metrics(s.soon(), cluster.Target{Member: e, MetricsURL: url})
		require.NoError(s, err)
		assert.GreaterOrEqual(s, metrics.Applied, after.Applied)
		assert.False(s, metrics.Receiving)
		assert.Empty(s, metrics.Peers, "there is nobody else")
	}
}

// readsBy checks which route a read through a member takes: the peer port, or /health on 3.4.
func readsBy(s *stage, m machine, e cluster.Member) {
	s.Helper()
	t := behind(m, e)
	metrics := t
	metrics.MetricsURL = m.metricsURL()
	for way, t := range map[string]cluster.Target{"client": t, "metrics": metrics} {
		answer, who := readAndAsked(s, t, e.ID)
		want := cluster.ReadAnswer{Way: way}
		if s.can(version.ReadThroughPeer) {
			want = cluster.ReadAnswer{Way: "peer", ClusterID: s.clusterID(), Version: who.Version}
			st, err := s.Status(s.soon(), t)
			require.NoError(s, err)
			assert.Equal(s, st.Version, who.Version, "a peer port tells the server's version, too")
		}
		assert.Equal(s, cluster.TheMember, who.Identity, who)
		answer.URL, answer.Conn = "", ""
		assert.Equal(s, want, answer)
	}
	another := t
	another.ID = 0xabcdef
	_, err := s.Read(s.soon(), another)
	assert.Error(s, err, "it is not that member")
	who, err := s.Who(s.soon(), m.peerURL(), 0x1234, e.ID)
	require.NoError(s, err)
	assert.Equal(s, cluster.AnotherCluster, who.Identity, "%s", who)
}

// readAndAsked retries until a read and an identity check use the same connection. etcd closes a
// connection after five idle seconds, which can happen on a busy machine.
func readAndAsked(s *stage, t cluster.Target, id cluster.ID) (answer cluster.ReadAnswer, who cluster.Answer) {
	s.Helper()
	of := s.clusterID()
	s.untilTrue("both come on one connection", func(context.Context) bool {
		var err error
		answer, err = s.Read(s.soon(), t)
		require.NoError(s, err)
		who, err = s.Who(s.soon(), answer.URL, of, id)
		require.NoError(s, err)
		return answer.Conn == who.Conn
	})
	return answer, who
}

func (s *stage) clusterID() cluster.ID {
	s.Helper()
	l, err := s.ListAt(s.soon(), own)
	require.NoError(s, err)
	return l.ClusterID
}

func whereNobodyIsToBeAsked(s *stage) {
	about := s.list()[0]
	nowhere := cluster.Target{Member: cluster.Member{ID: 7}}
	for name, err := range s.asks(nowhere, about).within(s.soon()) {
		assert.ErrorIs(s, err, cluster.ErrUnreachable, name)
	}
	m := s.machine()
	silent := behind(m, cluster.Member{ID: 7})
	for name, ask := range s.asks(silent, about) {
		s.unreachable(ask(s.soon()), name)
	}
}

func badPeerURLs(s *stage) {
	before := s.list()
	good := s.machine().peerURL()
	port := good[strings.LastIndex(good, ":"):]
	leader := s.leader()
	for _, urls := range [][]string{
		nil,
		{""},
		{"127.0.0.1" + port},
		{"http://"},
		{"http://127.0.0.1"},
		{"http://127.0.0.1:port"},
		{good + "/"},
		{good + "/raft"},
		{"ftp://127.0.0.1" + port},
		{"://127.0.0.1" + port},
		{good, "http://127.0.0.1"},
	} {
		_, err := s.Add(s.soon(), leader, urls, true)
		s.refuses(rpctypes.ErrMemberBadURLs, err, "learner %q", urls)
		_, err = s.Add(s.soon(), leader, urls, false)
		s.refuses(rpctypes.ErrMemberBadURLs, err, "voter %q", urls)
	}
	assert.Equal(s, before, s.list())
}

func peerURLsThatEtcdTakes(s *stage) {
	for name, spell := range map[string]func(a, b string) (urls, listed []string){
		"spaces":      func(a, _ string) (_, _ []string) { return []string{" " + a + " "}, []string{a} },
		"capitals":    func(a, _ string) (_, _ []string) { return []string{"HTTP" + a[len("http"):]}, []string{a} },
		"a query":     func(a, _ string) (_, _ []string) { return []string{a + "?b=c"}, []string{a + "?b=c"} },
		"user info":   func(a, _ string) (_, _ []string) { return []string{"http://b:c@" + a[len("http://"):]}, nil },
		"no host":     func(_, _ string) (_, _ []string) { return []string{"http://:1"}, []string{"http://:1"} },
		"two, sorted": func(a, b string) (_, _ []string) { return []string{min(a, b), max(a, b)}, nil },
		"two, as called": func(a, b string) (_, _ []string) {
			return []string{max(a, b), min(a, b)}, []string{min(a, b), max(a, b)}
		},
	} {
		urls, listed := spell(s.machine().peerURL(), s.machine().peerURL())
		if listed == nil {
			listed = urls
		}
		e, err := s.add(urls...)
		if !assert.NoError(s, err, name) {
			continue
		}
		assert.Equal(s, listed, e.PeerURLs, name)
		if got, ok := byID(s.list(), e.ID); assert.True(s, ok, name) {
			assert.Equal(s, blank(e), blank(got), name)
		}
		require.NoError(s, s.remove(e.ID), name)
	}
}

func addingALearnerAgain(s *stage) {
	voter, m := s.voters()[0], s.machine()
	before := s.list()
	e, err := s.add(m.peerURL())
	require.NoError(s, err)
	assert.Equal(s, cluster.Member{ID: e.ID, PeerURLs: []string{m.peerURL()}, Learner: true}, blank(e))
	assert.NotZero(s, e.ID)
	listed := s.entry(m)
	assert.Equal(s, e.ID, listed.ID)
	assert.True(s, listed.Learner)
	assert.False(s, listed.Started())
	assert.Empty(s, listed.ClientURLs)
	assert.Len(s, s.list(), len(before)+1)

	time.Sleep(1100 * time.Millisecond) // within one second, etcd would generate the same ID
	_, err = s.add(m.peerURL())
	s.refuses(rpctypes.ErrPeerURLExist, err, "a learner's")
	_, err = s.addVoter(m.peerURL())
	s.refuses(rpctypes.ErrPeerURLExist, err, "a learner's, as a voter")
	_, err = s.add(s.machine().peerURL(), m.peerURL())
	s.refuses(rpctypes.ErrPeerURLExist, err, "a learner's beside another")
	_, err = s.add(voter.peerURL())
	s.refuses(rpctypes.ErrPeerURLExist, err, "a voter's")
	_, err = s.add(s.machine().peerURL())
	s.refuses(rpctypes.ErrTooManyLearners, err)

	require.NoError(s, s.remove(e.ID))
	assert.Equal(s, before, s.list())
	again, err := s.add(m.peerURL())
	require.NoError(s, err, "the place is free again")
	assert.NotEqual(s, e.ID, again.ID)
	require.NoError(s, s.remove(again.ID))
}

// blank replaces an empty list of client URLs with nil.
func blank(e cluster.Member) cluster.Member {
	if len(e.ClientURLs) == 0 {
		e.ClientURLs = nil
	}
	return e
}

// withinOneSecond checks that etcd derives member IDs from the peer URLs and the current second.
func withinOneSecond(s *stage) {
	leader := s.leader()
	add := func(m machine) (cluster.Member, error) {
		s.awaitNextChange()
		return s.Add(s.soon(), leader, []string{m.peerURL()}, true)
	}
	s.inOneSecond(func() func() {
		m := s.machine()
		e, err := add(m)
		require.NoError(s, err)
		_, err = add(m)
		return func() {
			s.refuses(rpctypes.ErrMemberExist, err)
			require.NoError(s, s.remove(e.ID))
		}
	})
	s.inOneSecond(func() func() {
		m := s.machine()
		e, err := add(m)
		require.NoError(s, err)
		s.awaitNextChange()
		require.NoError(s, s.Remove(s.soon(), leader, e.ID))
		_, err = add(m)
		return func() {
			s.refuses(rpctypes.ErrMemberNotFound, err)
			time.Sleep(1100 * time.Millisecond)
			again, err := add(m)
			require.NoError(s, err, "a second later")
			assert.NotEqual(s, e.ID, again.ID)
			require.NoError(s, s.remove(again.ID))
		}
	})
}

// inOneSecond runs do at the start of a clock second. It calls check if do finished within that
// second, and retries otherwise.
func (s *stage) inOneSecond(do func() (check func())) {
	s.Helper()
	for range 10 {
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + 5*time.Millisecond)))
		began := time.Now().Unix()
		check := do()
		if time.Now().Unix() == began {
			check()
			return
		}
		time.Sleep(1100 * time.Millisecond)
		for _, e := range s.list() {
			if e.Learner {
				require.NoError(s, s.remove(e.ID))
			}
		}
	}
	s.Skip("this machine is too slow for several changes within a second")
}

const unknownID cluster.ID = 0xabcdef

func removing(s *stage) {
	m := s.machine()
	e := s.learner(m)
	require.NoError(s, s.remove(e.ID))
	s.refuses(rpctypes.ErrMemberNotFound, s.remove(e.ID), "twice")
	s.refuses(rpctypes.ErrMemberNotFound, s.remove(unknownID), "unknown")
	s.refuses(rpctypes.ErrMemberNotEnoughStarted, s.remove(s.leader().ID), "the last one")
}

func promotingWhatIsNotThere(s *stage) {
	m := s.machine()
	e := s.learner(m)
	s.refuses(rpctypes.ErrMemberLearnerNotReady, s.promote(e.ID), "never started")
	require.NoError(s, s.remove(e.ID))
	s.refuses(rpctypes.ErrMemberNotFound, s.promote(e.ID), "removed")
	s.refuses(rpctypes.ErrMemberNotFound, s.promote(unknownID), "unknown")
	s.refuses(rpctypes.ErrMemberNotLearner, s.promote(s.leader().ID), "a voter")
}

func updating(s *stage) {
	voter, m, next := s.voters()[0], s.machine(), s.machine()
	v := s.entry(voter)
	require.NoError(s, s.update(v.ID, voter.peerURL()), "to what it is")
	assert.Equal(s, v, s.entry(voter))
	s.refuses(rpctypes.ErrMemberNotFound, s.update(unknownID, m.peerURL()))

	e := s.learner(m)
	s.refuses(rpctypes.ErrPeerURLExist, s.update(e.ID, voter.peerURL()))
	s.refuses(rpctypes.ErrPeerURLExist, s.update(e.ID, next.peerURL(), voter.peerURL()))
	assert.Equal(s, e.PeerURLs, s.entry(m).PeerURLs)
	require.NoError(s, s.update(e.ID, next.peerURL()))
	_, listed := entryOf(s.list(), m)
	assert.False(s, listed, "its former URL")
	moved := s.entry(next)
	assert.Equal(s, e.ID, moved.ID)
	if s.can(version.SafeMemberUpdateOfLearner) {
		assert.True(s, moved.Learner)
	} else {
		// The member is now permanently a voter in the list and a learner in raft (etcd #21694).
		assert.False(s, moved.Learner)
		s.refuses(rpctypes.ErrMemberLearnerNotReady, s.promote(e.ID))
		other := s.machine()
		limited, err := s.add(other.peerURL())
		if assert.NotErrorIs(s, err, rpctypes.ErrTooManyLearners, "the limit does not count it") && err == nil {
			require.NoError(s, s.remove(limited.ID))
		}
	}
	began := time.Now()
	s.runs(next, moved)
	s.caughtUp(next, moved)
	s.serving(next, moved)
	st, err := s.Status(s.soon(), behind(next, moved))
	require.NoError(s, err)
	assert.Equal(s, s.can(version.SafeMemberUpdateOfLearner), st.Learner)
	if s.can(version.SafeMemberUpdateOfLearner) {
		s.gone(next, moved)
		return
	}
	s.refuses(rpctypes.ErrMemberNotLearner, s.promote(e.ID))
	s.refusesWhileYoung(began, func() error { return s.remove(e.ID) })
	next.kill()
	s.until("it may go, for it is down", func(context.Context) error { return s.remove(e.ID) })
}

func aSecondVoterTheOldWay(s *stage) {
	first, m := s.entry(s.voters()[0]), s.machine()
	leader := at(first)
	e, err := s.addVoter(m.peerURL())
	require.NoError(s, err, "one voter may always have a second")
	assert.Equal(s, cluster.Member{ID: e.ID, PeerURLs: []string{m.peerURL()}}, blank(e))
	_, err = s.List(s.briefly(), own)
	s.stalled(err, "it counts before it runs")
	s.stalled(s.Update(s.briefly(), leader, first.ID, first.PeerURLs))
	l, err := s.ListAt(s.soon(), leader)
	require.NoError(s, err)
	assert.Len(s, l.Members, 2)
	listed, _ := entryOf(l.Members, m)
	assert.Equal(s, e, blank(listed))
	s.isLost(leader, e)

	began := time.Now()
	s.runs(m, e)
	s.untilTrue("the second is named", func(ctx context.Context) bool {
		l, err := s.List(ctx, own)
		listed, _ := entryOf(l.Members, m)
		return err == nil && listed.Started()
	})
	s.serving(m, e)
	s.onlyThen(began, "the second voter", func() error {
		s.refusesWhileYoung(began, func() error { return s.remove(e.ID) })
		_, err := s.add(s.machine().peerURL())
		return err
	})
	for _, added := range s.list() {
		if added.Learner {
			require.NoError(s, s.remove(added.ID))
		}
	}

	third := s.added(false, s.machine())
	_, err = s.addVoter(s.machine().peerURL())
	s.refuses(rpctypes.ErrMemberNotEnoughStarted, err, "two of three have started")
	_, err = s.add(s.machine().peerURL())
	s.refuses(rpctypes.ErrUnhealthy, err, "a learner, while one of three voters does not run")
	s.refuses(rpctypes.ErrMemberNotEnoughStarted, s.remove(e.ID), "one of two would have started")
	require.NoError(s, s.remove(third.ID), "one that never ran may go")
	s.refuses(rpctypes.ErrMemberNotFound, s.remove(third.ID), "twice")
}

// onlyThen checks that etcd refuses a change as unhealthy until five seconds after began, and then
// accepts it.
func (s *stage) onlyThen(began time.Time, what string, change func() error) {
	s.Helper()
	refused := false
	for end := time.Now().Add(patient); ; time.Sleep(5 * often) {
		err := change()
		if err == nil {
			break
		}
		require.ErrorIs(s, err, rpctypes.ErrUnhealthy, what)
		refused = true
		if time.Now().After(end) {
			require.NoError(s, err, what)
		}
	}
	assert.GreaterOrEqual(s, time.Since(began), healthy, "%s had not been connected for long enough", what)
	if !refused {
		s.Logf("%s: this machine was too slow to see a refusal", what)
	}
}

// refusesWhileYoung checks that a change is refused as unhealthy, unless too much time has passed
// since began.
func (s *stage) refusesWhileYoung(began time.Time, change func() error) {
	s.Helper()
	if time.Since(began) > healthy/2 {
		return
	}
	if err := change(); time.Since(began) < healthy || !errors.Is(err, rpctypes.ErrUnhealthy) {
		s.refuses(rpctypes.ErrUnhealthy, err)
	}
}
