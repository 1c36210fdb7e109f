package learner_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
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

// impostor is a wrong server at a URL. An error that it causes must match named.
type impostor struct {
	comes, leaves func(fake *clustertest.Cluster, url string)
	named         string
}

// strangerURL is the peer URL of another cluster's server.
const strangerURL = "http://10.9.9.9:2380"

func leadsTo(id cluster.ID, named string) impostor {
	return impostor{
		comes:  func(fake *clustertest.Cluster, url string) { fake.Route(url, id) },
		leaves: func(fake *clustertest.Cluster, url string) { fake.Route(url, 0) },
		named:  named,
	}
}

func servesWeb(w clustertest.Web, named string) impostor {
	return impostor{
		comes:  func(fake *clustertest.Cluster, url string) { fake.Serve(url, w) },
		leaves: func(fake *clustertest.Cluster, url string) { fake.Serve(url, clustertest.Web{}) },
		named:  named,
	}
}

var impostors = func() map[string]impostor {
	all := map[string]impostor{
		"another member":             leadsTo(3, "member|etcd [0-9.]+ of cluster c1"),
		"another cluster":            leadsTo(clustertest.StrangerID, "bad"),
		"garbage":                    servesWeb(clustertest.Web{Err: clustertest.Garbage}, "malformed"),
		"who asks for a certificate": servesWeb(clustertest.Web{Err: clustertest.AsksCertificate}, "certificate"),
		"503 that calls itself etcd": servesWeb(clustertest.Web{Status: 503, Version: "3.6.16", ClusterID: "c1"}, "503"),
	}
	for _, status := range []int{200, 301, 403, 404, 410, 500} {
		all[fmt.Sprint(status)] = servesWeb(clustertest.Web{Status: status, Body: http.StatusText(status)}, fmt.Sprint(status))
	}
	return all
}()

// scene is one operation on a cluster of three.
type scene struct {
	set    func(*clustertest.Cluster)
	run    func(context.Context, *clustertest.Cluster) error
	leaves cluster.ID // the member that the operation should remove
	ends   []error    // errors that are expected even without an impostor
}

func (s scene) endsBy(err error) bool {
	return slices.ContainsFunc(s.ends, func(why error) bool { return errors.Is(err, why) })
}

// patience is how long a scene waits without progress.
const patience = 40 * time.Second

func joins(name, url string, change func(*clustertest.Cluster, *member.Config)) func(context.Context, *clustertest.Cluster) error {
	return func(ctx context.Context, fake *clustertest.Cluster) error {
		_, err := join(ctx, fake, url, name, func(config *member.Config) {
			config.StallTimeout, config.MetricsURL = patience, ourMetricsURL
			change(fake, config)
		})
		return err
	}
}

func asIs(*clustertest.Cluster, *member.Config) {}

func byID(verb func(context.Context, cluster.Client, member.Config) error) func(context.Context, *clustertest.Cluster) error {
	return func(ctx context.Context, fake *clustertest.Cluster) error {
		return verb(ctx, fake, member.Config{StallTimeout: patience})
	}
}

// weAreALearner adds a running learner 4 at d.
func weAreALearner(fake *clustertest.Cluster) {
	fake.AddRaw(cluster.Member{Name: "new", PeerURLs: []string{d}, ClientURLs: []string{ourClientURL}, Learner: true})
	fake.Restart(4)
	time.Sleep(10 * time.Second)
}

// allLocal makes every member advertise a loopback client URL. The caller's endpoint reaches the
// first member; the others are reachable only on their peer ports.
func allLocal(fake *clustertest.Cluster) {
	const local = "http://127.0.0.1:2379"
	fake.OwnEndpoints(local)
	for id := range cluster.ID(3) {
		fake.SetClientURLs(id+1, local)
	}
	fake.Route(local, 1)
}

var scenes = map[string]scene{
	"join":                 {run: joins("new", d, asIs)},
	"join, all are local":  {set: allLocal, run: joins("new", d, asIs)},
	"join, where we are":   {set: weAreALearner, run: joins("new", d, asIs)},
	"join, voting at once": {run: joinsTheOldWay},
	"join, step by step": {run: func(ctx context.Context, fake *clustertest.Cluster) error {
		host := fake.Host(d)
		return stepThrough(ctx, fake, "new", d, member.Config{Start: host.Start, Stop: host.Stop, DataDir: host, StallTimeout: patience})
	}},
	"join in the place of one of our name": {ends: []error{member.ErrNameTaken}, run: joins("m2", d, func(_ *clustertest.Cluster, config *member.Config) {
		config.SameName = member.ReplaceIfDead
	})},
	"join with another's directory": {ends: []error{member.ErrVoter, member.ErrDataLost}, run: joins("m2", b, func(fake *clustertest.Cluster, config *member.Config) {
		config.DataDir = shown{fake.Host(b), cluster.DataEmpty}
	})},
	"promote": {set: weAreALearner, run: byID(func(ctx context.Context, c cluster.Client, config member.Config) error {
		_, err := learner.Promote(ctx, c, 4, config)
		return err
	})},
	"remove": {leaves: 2, run: byID(func(ctx context.Context, c cluster.Client, config member.Config) error {
		return member.Remove(ctx, c, 2, config)
	})},
	"leave": {leaves: 2, run: byID(func(ctx context.Context, c cluster.Client, config member.Config) error {
		return member.Leave(ctx, c, 2, config)
	})},
	"abort": {set: weAreALearner, leaves: 4, run: func(ctx context.Context, fake *clustertest.Cluster) error {
		host := fake.Host(d)
		j, err := learner.NewJoiner(fake, "new", member.Config{Stop: host.Stop, DataDir: host, StallTimeout: patience})
		if err != nil {
			return err
		}
		return j.Abort(ctx, d)
	}},
}

func joinsTheOldWay(ctx context.Context, fake *clustertest.Cluster) error {
	host := fake.Host(d)
	j, err := member.NewVotingJoiner(fake, "new", member.Config{Start: host.Start, Stop: host.Stop, DataDir: host, StallTimeout: patience})
	if err != nil {
		return err
	}
	_, err = j.Join(ctx, d)
	return err
}

const (
	ourClientURL  = "http://10.0.0.4:2379"
	ourMetricsURL = "http://10.0.0.4:2381"
)

// place is a URL at which an impostor responds.
type place struct {
	url   string
	kills bool // the joiner's server is killed, so all responses come from the impostor
	ours  bool
}

var places = map[string]place{
	"the leader's client URL":        {url: "http://10.0.0.1:2379"},
	"a follower's client URL":        {url: "http://10.0.0.2:2379"},
	"the leader's peer URL":          {url: a},
	"a follower's peer URL":          {url: b},
	"our metrics URL, and we died":   {url: ourMetricsURL, kills: true, ours: true},
	"our metrics URL, and we do run": {url: ourMetricsURL, ours: true},
	"our peer URL, and we died":      {url: d, kills: true, ours: true},
	"our client URL, and we died":    {url: ourClientURL, kills: true, ours: true},
	"our client URL, and we do run":  {url: ourClientURL, ours: true},
}

// moments are the calls that trigger the impostor on their first use.
var moments = []clustertest.Op{
	clustertest.OpEndpoints, clustertest.OpList, clustertest.OpListAt, clustertest.OpStatus, clustertest.OpWho, clustertest.OpRead,
	clustertest.OpPeerMembers, clustertest.OpMetrics, clustertest.OpAsk, clustertest.OpMayChange, clustertest.OpBarrier,
	clustertest.OpAdd, clustertest.OpStart, clustertest.OpPromote, clustertest.OpRemove,
}

// A wrong server responds from some call on, temporarily or permanently. It must not cause a quorum
// loss or a wrong removal, stop or promotion. Errors that it causes must name it.
func TestOperationsStaySafeIfWrongServerResponds(t *testing.T) {
	take := sampled(t, 120)
	for _, verb := range sorted(scenes) {
		for _, at := range sorted(places) {
			for _, who := range sorted(impostors) {
				for _, moment := range moments {
					for _, stays := range []bool{true, false} {
						if unseen(who, places[at], verb, moment) || !take() {
							continue
						}
						t.Run(fmt.Sprintf("%s/%s at %s/from %s on/stays %t", verb, who, at, moment, stays), func(t *testing.T) {
							synctest.Test(t, func(t *testing.T) {
								seed(1)
								masquerade{scenes[verb], impostors[who], places[at], moment, stays}.play(t)
							})
						})
					}
				}
			}
		}
	}
}

// unseen reports the cases that a joiner cannot detect. A server that returns 403 makes the members
// exit if it appears at a voter's URL, or at the new URL after the check.
func unseen(who string, at place, verb string, moment clustertest.Op) bool {
	if who == "403" && (at.url == a || at.url == b) {
		return true
	}
	before := []clustertest.Op{clustertest.OpEndpoints, clustertest.OpList, clustertest.OpListAt, clustertest.OpStatus, clustertest.OpAsk}
	return who == "403" && at.url == d && (scenes[verb].set != nil || !slices.Contains(before, moment))
}

// sampled selects a repeatable sample of 1/of of the cases, or all in a full run
// (ETCDJOIN_SCHEDULES).
func sampled(t *testing.T, of int) (take func() bool) {
	t.Helper()
	if _, all := schedulesToPlay(t); all {
		return func() bool { return true }
	}
	r := rand.New(rand.NewPCG(4, 4))
	return func() bool { return r.IntN(of) == 0 }
}

// masquerade is one scene with one impostor.
type masquerade struct {
	scene
	impostor
	at     place
	moment clustertest.Op
	stays  bool
}

func (m masquerade) play(t *testing.T) {
	fake := clustertest.New(a, b, c)
	fake.Stranger(strangerURL)
	if m.set != nil {
		m.set(fake)
	}
	var came time.Time
	fake.Fault(m.moment, 1, clustertest.Fault{OnCall: func() {
		came = time.Now()
		m.comes(fake, m.at.url)
		if m.at.kills && m.moment != clustertest.OpPromote { // a crash during the promotion is undetectable
			fake.Kill(4)
		}
		if !m.stays {
			time.AfterFunc(15*time.Second, func() {
				m.impostor.leaves(fake, m.at.url)
				fake.Restart(4)
			})
		}
	}})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	err := m.run(ctx, fake)
	assert.False(t, fake.QuorumLost(), "the quorum was lost: %v", err)
	m.checkVotes(t, fake, came)
	m.checkMembers(t, fake, err)
	byEtcd := errors.Is(err, member.ErrHook) // a joining server does not report the source of its member list
	if !came.IsZero() && m.stays && err != nil && !byEtcd && !m.endsBy(err) && (!m.at.ours || !m.at.kills || m.at.url == d) {
		assert.Regexp(t, m.named, err.Error(), "the error must name the wrong server")
	}
}

// checkVotes checks that only live members were promoted, except for a crash at the moment of the
// promotion.
func (m masquerade) checkVotes(t *testing.T, fake *clustertest.Cluster, came time.Time) {
	for _, w := range fake.Writes() {
		if w.Op == clustertest.OpPromote && w.When.Sub(came).Abs() > 50*time.Millisecond {
			assert.Empty(t, fake.VotesGivenToDead())
		}
	}
}

func (m masquerade) checkMembers(t *testing.T, fake *clustertest.Cluster, err error) {
	for id := cluster.ID(1); id <= 3; id++ {
		one, listed := fake.Member(id)
		if id == m.scene.leaves {
			assert.True(t, err != nil || !listed, "%s is said to be removed", id)
			continue
		}
		assert.True(t, listed && !one.Learner && fake.HostOf(id).Running(), "member %s was touched: %v", id, err)
	}
	ours := 0
	for _, one := range fake.Members() {
		if slices.Contains(one.PeerURLs, d) {
			ours++
		}
	}
	assert.LessOrEqual(t, ours, 1, "entries of ours")
	if err != nil {
		assert.ErrorAs(t, err, new(*member.JoinError))
		assert.False(t, strings.Contains(err.Error(), "of cluster 0"), "%v", err)
	}
}

func TestOperationsStaySafeWithStaleResponses(t *testing.T) {
	for _, verb := range sorted(scenes) {
		for _, op := range []clustertest.Op{clustertest.OpEndpoints, clustertest.OpList, clustertest.OpListAt, clustertest.OpStatus, clustertest.OpPeerMembers} {
			for _, first := range []int{1, 4, 50} {
				t.Run(fmt.Sprintf("%s/%d of %s", verb, first, op), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						seed(1)
						m := masquerade{scene: scenes[verb]}
						fake := clustertest.New(a, b, c)
						if m.set != nil {
							m.set(fake)
						}
						for nth := range first {
							fake.Fault(op, nth+1, clustertest.Fault{Stale: true})
						}
						ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
						defer cancel()
						err := m.run(ctx, fake)
						assert.False(t, fake.QuorumLost())
						assert.Empty(t, fake.VotesGivenToDead())
						m.checkMembers(t, fake, err)
						if first == 1 && len(m.ends) == 0 {
							assert.NoError(t, err)
						}
					})
				})
			}
		}
	}
}

// The member advertises a shared load balancer besides its own URL, as is common in clouds. Other
// members' responses there must be ignored.
func TestOperationsSucceedIfMemberAlsoAdvertisesLoadBalancer(t *testing.T) {
	for _, urls := range [][]string{{"http://balancer:2379", "http://10.0.0.4:2379"}, {"http://10.0.0.4:2379", "http://balancer:2379"}} {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New(a, b, c)
			fake.Route("http://balancer:2379", 1)
			fake.SetClientURLs(4, urls...)
			j, err := learner.NewJoiner(fake, "new", member.Config{Start: fake.Host(d).Start, StallTimeout: time.Minute})
			require.NoError(t, err)
			_, err = j.Join(t.Context(), d)
			assert.NoError(t, err)
			_, err = member.MoveLeader(t.Context(), fake, 4, member.Config{})
			assert.NoError(t, err)
			assert.NoError(t, member.Remove(t.Context(), fake, 4, member.Config{StallTimeout: time.Minute}), "it leads, and is to hand that on")
		})
	}
}

// The only usable endpoint is a load balancer that sometimes selects a partitioned voter. The
// reason for waiting keeps changing. The join must still end, and must not report a lost quorum.
func TestJoinEndsIfLoadBalancerIncludesPartitionedVoter(t *testing.T) {
	t.Parallel()
	for _, every := range []time.Duration{7 * time.Millisecond, 300 * time.Millisecond, 2 * time.Second} {
		t.Run(every.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				for id := cluster.ID(1); id <= 4; id++ {
					fake.SetClientURLs(id, "http://127.0.0.1:2379")
				}
				fake.OwnEndpoints("http://balancer:2379")
				fake.Route("http://balancer:2379", 1)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				go func() {
					for n := 0; pausedFor(ctx, every); n++ {
						fake.Route("http://balancer:2379", cluster.ID(n%3+1))
					}
				}()
				fake.CutPeer(3)
				time.Sleep(10 * time.Second)
				observe := func(e member.Event) { assert.NotErrorIs(t, e.Err, cluster.ErrNoQuorum) }
				j, err := learner.NewJoiner(fake, "new", member.Config{Start: fake.Host(d).Start, StallTimeout: time.Minute, Observe: observe})
				require.NoError(t, err)
				began := time.Now()
				_, err = j.Join(t.Context(), d)
				assert.Error(t, err)
				assert.Less(t, time.Since(began), 4*time.Minute)
			})
		})
	}
}

// reroutedAfterCheck reports the endpoints as they were before one of them was rerouted.
type reroutedAfterCheck struct {
	cluster.Client
	endpoints []cluster.Endpoint
}

func (r reroutedAfterCheck) Endpoints(context.Context) ([]cluster.Endpoint, error) {
	return r.endpoints, nil
}

func TestJoinRefusesFirstMemberListOfAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		fake.Stranger(strangerURL)
		endpoints, err := fake.Endpoints(t.Context())
		require.NoError(t, err)
		fake.Route(endpoints[0].URL, clustertest.StrangerID)
		j, err := learner.NewJoiner(reroutedAfterCheck{fake, endpoints}, "new", member.Config{})
		require.NoError(t, err)
		_, err = j.Join(t.Context(), d)
		assert.ErrorIs(t, err, cluster.ErrWrongCluster)
		assert.Zero(t, fake.Count(clustertest.OpAdd))
	})
}
