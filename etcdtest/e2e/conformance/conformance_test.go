package conformance_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/version"
)

// shape is the cluster that a case begins with.
type shape struct {
	voters   int
	learners int  // --max-learners; 0 for etcd's default
	links    bool // the peer links can be cut
	lenient  bool // --strict-reconfig-check=false
	steady   bool // a long election timeout keeps the leader on a busy machine
}

func (s shape) String() string {
	text := map[int]string{1: "one voter", 3: "three voters", 5: "five voters"}[s.voters]
	if s.learners > 0 {
		text += fmt.Sprintf(" and %d learners at most", s.learners)
	}
	if s.links {
		text += " with links"
	}
	if s.lenient {
		text += " that take any change"
	}
	return text
}

// A chapter is a group of cases that share one real cluster.
type chapter struct {
	shape
	cases []conformance
}

var chapters = []chapter{
	{shape{voters: 1}, aloneCases},
	{shape{voters: 1, links: true}, linkCases},
	{shape{voters: 1, learners: 2, lenient: true}, generousCases},
	{shape{voters: 3}, threeCases},
	{shape{voters: 5, steady: true}, fiveCases},
}

// conformance is one test case. It must restore the cluster or set spoils.
type conformance struct {
	name   string
	play   func(*stage)
	spoils bool
	needs  []version.Ability // the abilities that the servers must have
}

// eachChapter runs each chapter with the cases that the release supports.
func eachChapter(t *testing.T, r kit.Release, run func(*testing.T, chapter)) {
	for _, c := range chapters {
		playable := slices.DeleteFunc(slices.Clone(c.cases), func(one conformance) bool { return !canAll(r, one.needs) })
		if len(playable) > 0 {
			t.Run(c.String(), func(t *testing.T) { run(t, chapter{c.shape, playable}) })
		}
	}
}

func canAll(r kit.Release, needs []version.Ability) bool {
	return !slices.ContainsFunc(needs, func(a version.Ability) bool { return !r.Version().Can(a) })
}

func TestFakeClusterPassesConformanceCases(t *testing.T) {
	for _, r := range kit.Releases {
		t.Run(r.Name, func(t *testing.T) {
			eachChapter(t, r, func(t *testing.T, c chapter) {
				for _, one := range c.cases {
					t.Run(one.name, func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) { one.play(&stage{t, newFakeWorld(r, c.shape)}) })
					})
				}
			})
		})
	}
}

func TestRealEtcdPassesConformanceCases(t *testing.T) {
	for _, r := range kit.Releases {
		t.Run(r.Name, func(t *testing.T) {
			t.Parallel()
			kit.SkipOlderInDefaultRun(t, r.Name)
			eachChapter(t, r, func(t *testing.T, c chapter) {
				t.Parallel()
				if c.voters > 1 { // these clusters are the most expensive
					kit.SkipUnlessAllVersions(t)
				}
				playOnEtcd(t, r, c)
			})
		})
	}
}

// playOnEtcd runs a chapter. Cases with spoils get their own cluster, and the others share one.
func playOnEtcd(t *testing.T, r kit.Release, c chapter) {
	var sharing []conformance
	for _, one := range c.cases {
		if !one.spoils {
			sharing = append(sharing, one)
			continue
		}
		t.Run(one.name, func(t *testing.T) {
			t.Parallel()
			one.play(&stage{t, newRealWorld(t, r, c.shape)})
		})
	}
	t.Run("together", func(t *testing.T) {
		t.Parallel()
		playInTurn(t, r, c.shape, sharing)
	})
}

// playInTurn runs the cases in sequence on one cluster, and replaces it after a failure.
func playInTurn(t *testing.T, r kit.Release, on shape, cases []conformance) {
	var shared *realWorld
	on.steady = true // cases that need an election have their own cluster
	for _, one := range cases {
		if shared == nil {
			shared = newRealWorld(t, r, on)
		}
		if !t.Run(one.name, func(sub *testing.T) { one.play(&stage{sub, shared}) }) {
			shared.end()
			shared = nil
		}
	}
	if shared != nil {
		shared.end()
	}
}
