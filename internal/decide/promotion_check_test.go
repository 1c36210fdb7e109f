package decide_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestPromotionCheckRequiresFastReadFromLearnerAndSafeQuorum(t *testing.T) {
	corrupt, noSpace := alarmed("memberID:2 alarm:CORRUPT "), alarmed("memberID:2 alarm:NOSPACE ")
	three := func() []cluster.Seen { return voters(3) }
	took := func(d time.Duration) func(*decide.Case) { return func(c *decide.Case) { c.Proof.ReadDuration = d } }
	beforeRead := func(change func(*cluster.Answer)) func(*decide.Case) {
		return func(c *decide.Case) { change(&c.Proof.Before) }
	}
	afterRead := func(change func(*cluster.Answer)) func(*decide.Case) {
		return func(c *decide.Case) { change(&c.Proof.After) }
	}
	identity := func(id cluster.Identity) func(*cluster.Answer) {
		return func(a *cluster.Answer) { a.Identity, a.ClusterID = id, "bad" }
	}
	conn := func(a *cluster.Answer) { a.Conn = "another" }
	url := func(a *cluster.Answer) { a.URL = "http://b9:2380" }
	viaClientPort := func(c *decide.Case) {
		c.Proof.Way, c.Proof.Before.Way, c.Proof.After.Way = "client", "metrics", "metrics"
	}
	clientPort := func(err string) func(*cluster.Seen) {
		return func(m *cluster.Seen) { m.Liveness, m.Err = cluster.Unknown, errors.New(err) }
	}
	from := func(id cluster.ID) func(*decide.Case) { return func(c *decide.Case) { c.Proof.ClusterID = id } }
	acceptNoMargin := decide.Policy{AcceptNoMargin: true}

	for name, tc := range map[string]struct {
		voters []cluster.Seen
		joiner *cluster.Seen
		config decide.Policy
		change func(*decide.Case)
		want   error
	}{
		"learner has just served a read":            {voters: three()},
		"learner has no name yet":                   {voters: three(), joiner: joiner(aLearner, neverRan)},
		"client port unreachable":                   {voters: three(), joiner: joiner(aLearner, unreachable)},
		"peer URL in another spelling":              {voters: three(), joiner: joiner(aLearner, at("HTTP://10.0.0.9:02380"))},
		"response has no cluster ID":                {voters: three(), change: from(0)},
		"read took exactly ReadWithin":              {voters: three(), change: took(250 * time.Millisecond)},
		"slow read within a larger ReadWithin":      {voters: three(), config: decide.Policy{ReadWithin: time.Second}, change: took(time.Second)},
		"read through the client port":              {voters: three(), change: viaClientPort},
		"read through the caller's hook":            {voters: three(), change: func(c *decide.Case) { c.Proof = &decide.Proof{ReadAnswer: cluster.ReadAnswer{Way: "hook"}} }},
		"shared metrics and no status":              {voters: three(), change: func(c *decide.Case) { c.Proof.StatusErr = errors.New("refused") }, want: reason.ErrNotLive},
		"client port now times out":                 {voters: three(), joiner: joiner(aLearner, clientPort("context deadline exceeded"))},
		"client port never responded":               {voters: three(), joiner: joiner(aLearner, unreachable, clientPort("connection refused"))},
		"client port now refuses connections":       {voters: three(), joiner: joiner(aLearner, clientPort("dial tcp: connect: connection refused")), want: reason.ErrNotLive},
		"another member at the client port":         {voters: three(), joiner: joiner(aLearner, fails(&cluster.WrongServerError{Want: joinerID, Got: 1})), want: reason.ErrNotLive},
		"another member before the read":            {voters: three(), change: beforeRead(identity(cluster.AnotherMember)), want: reason.ErrWrongServer},
		"another member after the read":             {voters: three(), change: afterRead(identity(cluster.AnotherMember)), want: reason.ErrWrongServer},
		"another cluster before the read":           {voters: three(), change: beforeRead(identity(cluster.AnotherCluster)), want: reason.ErrWrongCluster},
		"another cluster after the read":            {voters: three(), change: afterRead(identity(cluster.AnotherCluster)), want: reason.ErrWrongCluster},
		"web server before the read":                {voters: three(), change: beforeRead(identity(cluster.NoEtcd)), want: reason.ErrWrongServer},
		"web server after the read":                 {voters: three(), change: afterRead(identity(cluster.NoEtcd)), want: reason.ErrWrongServer},
		"learner was removed":                       {voters: three(), change: afterRead(identity(cluster.WasRemoved)), want: reason.ErrGone},
		"connection changed before the read":        {voters: three(), change: beforeRead(conn), want: reason.ErrNotLive},
		"connection changed after the read":         {voters: three(), change: afterRead(conn), want: reason.ErrNotLive},
		"identity checked at another URL":           {voters: three(), change: beforeRead(url), want: reason.ErrNotLive},
		"peer port read, identity from metrics":     {voters: three(), change: func(c *decide.Case) { c.Proof.Before.Way, c.Proof.After.Way = "metrics", "metrics" }, want: reason.ErrNotLive},
		"client port read, identity from peer port": {voters: three(), change: func(c *decide.Case) { c.Proof.Way = "client" }, want: reason.ErrNotLive},
		"NOSPACE alarm of a voter":                  {voters: []cluster.Seen{seen(1), seen(2, noSpace), seen(3)}},
		"CORRUPT alarm reported by the learner":     {voters: three(), joiner: joiner(aLearner, corrupt), want: reason.ErrCorrupt},
		"CORRUPT alarm of a voter":                  {voters: []cluster.Seen{seen(1), seen(2, corrupt), seen(3)}, want: reason.ErrCorrupt},
		"CORRUPT alarm of an unreachable voter":     {voters: []cluster.Seen{seen(1), seen(2, corrupt, func(m *cluster.Seen) { m.Liveness = cluster.Unknown }), seen(3), seen(4)}, want: reason.ErrCorrupt},
		"no read":                                   {voters: three(), change: func(c *decide.Case) { c.Proof = nil }, want: reason.ErrNotLive},
		"a slow read":                               {voters: three(), change: took(251 * time.Millisecond), want: reason.ErrTooSlow},
		"slow identity check after the read":        {voters: three(), change: func(c *decide.Case) { c.Proof.TotalDuration = 251 * time.Millisecond }, want: reason.ErrTooSlow},
		"another cluster responds":                  {voters: three(), change: from(0xbad), want: reason.ErrWrongCluster},
		"status of the voters is outdated":          {voters: three(), change: func(c *decide.Case) { c.Snapshot.Fresh = false }, want: reason.ErrNotLive},
		"there is no quorum":                        {voters: three(), change: noQuorum, want: reason.ErrNoQuorum},
		"the leader cannot dial the learner":        {voters: three(), change: func(c *decide.Case) { c.LeaderDial = cluster.WayBroken }, want: reason.ErrOneWay},
		"already a voter":                           {voters: three(), joiner: joiner(), want: reason.ErrGone},
		"learner has another peer URL":              {voters: three(), joiner: joiner(aLearner, at("http://b9:2380")), want: reason.ErrGone},
		"learner has an additional peer URL":        {voters: three(), joiner: joiner(aLearner, at(joinerURL, "http://b9:2380")), want: reason.ErrGone},

		// The quorum if the learner fails directly after its promotion. The numbers count voters.
		"1 to 2, risk is unavoidable":             {voters: voters(1)},
		"the only voter is unreachable":           {voters: live(1, 0), want: reason.ErrQuorumAtRisk},
		"2 to 3":                                  {voters: voters(2)},
		"2 to 3, one unreachable":                 {voters: live(2, 1), want: reason.ErrQuorumAtRisk},
		"3 to 4":                                  {voters: three()},
		"3 to 4, one unreachable":                 {voters: live(3, 2), want: reason.ErrQuorumAtRisk},
		"3 to 4, one dead":                        {voters: append(voters(2), seen(3, dead)), want: reason.ErrQuorumAtRisk},
		"3 to 4, one never ran":                   {voters: append(voters(2), seen(3, neverRan)), want: reason.ErrQuorumAtRisk},
		"4 to 5, one unreachable":                 {voters: live(4, 3)},
		"5 to 6, one unreachable":                 {voters: live(5, 4)},
		"5 to 6, two unreachable":                 {voters: live(5, 3), want: reason.ErrQuorumAtRisk},
		"7 to 8, two unreachable":                 {voters: live(7, 5)},
		"7 to 8, three unreachable":               {voters: live(7, 4), want: reason.ErrQuorumAtRisk},
		"3 to 4, one unreachable, AcceptNoMargin": {voters: live(3, 2), config: acceptNoMargin},
		"5 to 6, two unreachable, AcceptNoMargin": {voters: live(5, 3), config: acceptNoMargin},
		"AcceptNoMargin, no read":                 {voters: live(3, 2), config: acceptNoMargin, change: func(c *decide.Case) { c.Proof = nil }, want: reason.ErrNotLive},
		"AcceptNoMargin, slow read":               {voters: live(3, 2), config: acceptNoMargin, change: took(time.Second), want: reason.ErrTooSlow},
		"3 to 4, two unreachable":                 {voters: []cluster.Seen{seen(1), seen(2, unreachable), seen(3, unreachable)}, want: reason.ErrQuorumAtRisk},
		"learners do not count":                   {voters: append(voters(1), seen(7, aLearner), seen(8, aLearner))},
	} {
		t.Run(name, func(t *testing.T) {
			m := tc.joiner
			if m == nil {
				m = joiner(aLearner)
			}
			c := decide.Case{Snapshot: snapshot(append(tc.voters, *m)...),
				Goal:        decide.Goal{Name: joinerName, PeerURLs: []string{joinerURL}, Policy: withDefaults(tc.config)},
				Journal:     decide.Journal{Entry: launched(joinerID)},
				Observation: decide.Observation{Proof: proof()}}
			if tc.change != nil {
				tc.change(&c)
			}
			err := decide.CheckPromotion(c, *m)
			if tc.want == nil {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, tc.want)
			assert.Greater(t, len(err.Error()), len(tc.want.Error())+10, "the error must include details: %v", err)
		})
	}
}

func TestJoinWaitsOrFailsIfPromotionCheckFails(t *testing.T) {
	slow := proof()
	slow.ReadDuration = time.Second
	otherCluster := proof()
	otherCluster.ClusterID = 0xbad
	another := proof()
	another.After.Identity = cluster.AnotherMember
	for name, tc := range map[string]struct {
		voters []cluster.Seen
		proof  *decide.Proof
		config decide.Policy
		want   want
	}{
		"one voter becomes two":                         {voters(1), proof(), decide.Policy{}, does(decide.DoPromote)},
		"two become three":                              {voters(2), proof(), decide.Policy{}, does(decide.DoPromote)},
		"three voters, one unreachable":                 {live(3, 2), proof(), decide.Policy{}, waitsFor(reason.ErrQuorumAtRisk)},
		"three voters, one unreachable, AcceptNoMargin": {live(3, 2), proof(), decide.Policy{AcceptNoMargin: true}, does(decide.DoPromote)},
		"no read":                                   {voters(3), nil, decide.Policy{}, waitsFor(reason.ErrStalled)},
		"a slow read":                               {voters(3), slow, decide.Policy{}, waitsFor(reason.ErrTooSlow)},
		"slow read within a larger ReadWithin":      {voters(3), slow, decide.Policy{ReadWithin: time.Second}, does(decide.DoPromote)},
		"another member responds":                   {voters(3), another, decide.Policy{}, waitsFor(reason.ErrWrongServer)},
		"another cluster responds":                  {voters(3), otherCluster, decide.Policy{}, refuses(reason.ErrWrongCluster)},
		"the CORRUPT alarm":                         {[]cluster.Seen{seen(1), seen(2, alarmed("memberID:2 alarm:CORRUPT "))}, proof(), decide.Policy{}, refuses(reason.ErrCorrupt)},
		"fast read, two of five voters unreachable": {live(5, 3), proof(), decide.Policy{}, waitsFor(reason.ErrQuorumAtRisk)},
	} {
		t.Run(name, func(t *testing.T) {
			c := decide.Case{Snapshot: snapshot(append(tc.voters, *joiner(aLearner))...),
				Goal:        decide.Goal{Name: joinerName, PeerURLs: []string{joinerURL}, Policy: withDefaults(tc.config)},
				Journal:     decide.Journal{Entry: launched(joinerID)},
				Observation: decide.Observation{Proof: tc.proof}}
			byLearner, _ := strategies(t)
			assert.NoError(t, tc.want.differs(joining(c, byLearner)))
		})
	}
}

func TestPromotionCheckRejectsReadWithoutIdentityCheck(t *testing.T) {
	m := joiner(aLearner)
	c := decide.Case{Snapshot: snapshot(append(voters(3), *m)...),
		Goal:        decide.Goal{Name: joinerName, PeerURLs: []string{joinerURL}, Policy: withDefaults(decide.Policy{})},
		Journal:     decide.Journal{Entry: launched(joinerID)},
		Observation: decide.Observation{Proof: proof()}}
	c.Proof.Before, c.Proof.After = cluster.Answer{}, cluster.Answer{}
	require.ErrorContains(t, decide.CheckPromotion(c, *m), "does not confirm that it is member")
}

func TestPromotionCheckExpiresAfterReadWithin(t *testing.T) {
	p := proof()
	assert.True(t, p.IsRecent(now.Add(250*time.Millisecond), 250*time.Millisecond))
	assert.False(t, p.IsRecent(now.Add(251*time.Millisecond), 250*time.Millisecond))
	assert.False(t, (*decide.Proof)(nil).IsRecent(now, time.Hour))
}

func TestPromotionIsLessSafeIfQuorumIsLostSinceCheck(t *testing.T) {
	m := joiner(aLearner)
	before := snapshot(append(voters(3), *m)...)
	after := before
	assert.True(t, decide.PromotionIsAsSafe(after, before, m.Member))
	after.NoQuorum = true
	assert.False(t, decide.PromotionIsAsSafe(after, before, m.Member))
}

func TestPromotionOfUndialledLearnerWaitsForLeaderWithinLimits(t *testing.T) {
	for name, tc := range map[string]struct {
		mode    decide.Mode
		way     cluster.Way
		fitness decide.Fitness
		want    decide.Do
	}{
		"no verdict yet":     {want: decide.DoWait},
		"proven":             {way: cluster.WayProven, want: decide.DoPromote},
		"no verdict in time": {fitness: decide.Fitness{InSyncFor: 15 * time.Second}, want: decide.DoPromote},
		"deadline of a call": {fitness: decide.Fitness{InSyncFor: time.Second, TimeLeft: time.Second}, want: decide.DoPromote},
		"deadline of a Step": {mode: decide.StepWithMemory, fitness: decide.Fitness{InSyncFor: time.Second, TimeLeft: time.Second}, want: decide.DoWait},
		"probed earlier":     {fitness: decide.Fitness{Probed: true}, want: decide.DoWait},
		"probed, no Memory":  {mode: decide.StepWithoutMemory, fitness: decide.Fitness{Probed: true}, want: decide.DoPromote},
	} {
		c := decide.Case{Goal: decide.Goal{Mode: tc.mode, Policy: decide.Policy{StallTimeout: time.Minute}}}
		c.LeaderDial = tc.way
		tc.fitness.Undialled = true
		promotion := decide.Act{Do: decide.DoPromote, Member: joiner(aLearner).Member}
		assert.Equal(t, tc.want, decide.ConfirmPromotion(c, promotion, tc.fitness).Do, name)
	}
}
