package scenario_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func (s *script) join(a []string, voting bool) {
	p := s.begin(a)
	r, err := p.joiner(voting).Join(p.ctx, p.url)
	p.end(p.outcome(r), err)
	if m, ok := s.cluster.Member(r.Member.ID); err == nil && (!ok || m.Learner && p.config.ReturnAt != member.CaughtUp || p.last.Kind != member.Served && p.last.Kind != member.Ready || p.last.Member.ID != m.ID) {
		s.violations = append(s.violations, fmt.Sprintf("Join succeeded, but the member's role or the last event is wrong: %v", p.last))
	}
}

func (s *script) plan(a []string, voting bool) {
	p := s.begin(a)
	plan, err := p.joiner(voting).Plan(p.ctx, p.url)
	p.end(strings.ReplaceAll(plan.String(), "\n", "\n             "), err)
}

func (s *script) add(a []string) {
	p := s.begin(a)
	spec, err := p.joiner(false).Add(p.ctx, p.url)
	p.end(fmt.Sprintf("start member %s with %s", spec.MemberID, spec.InitialCluster), err)
}

func (s *script) abort(a []string) {
	p := s.begin(a)
	p.end("aborted", p.joiner(false).Abort(p.ctx, p.url))
}

// byID begins a process for an operation that takes a member ID.
func (s *script) byID(a []string) (*process, cluster.ID) {
	id := s.id(a, 0)
	return s.begin(append([]string{"", ""}, a[1:]...)), id
}

func (s *script) promote(a []string) {
	p, id := s.byID(a)
	r, err := learner.Promote(p.ctx, p.client(), id, p.config)
	p.end(p.outcome(r), err)
}

func (s *script) leave(a []string, stopServer bool) {
	p, id := s.byID(a)
	var err error
	if stopServer {
		p.config.Stop = s.cluster.HostOf(id).Stop
		err = member.Leave(p.ctx, p.client(), id, p.config)
	} else {
		err = member.Remove(p.ctx, p.client(), id, p.config)
	}
	p.end("removed", err)
}

func (s *script) moveLeader(a []string) {
	p, id := s.byID(a)
	leader, err := member.MoveLeader(p.ctx, p.client(), id, p.config)
	p.end(fmt.Sprintf("the leader is %s", leader), err)
}

func (s *script) replace(a []string) {
	old := s.id(a, 0)
	p := s.begin(a[1:])
	r, err := p.joiner(false).Replace(p.ctx, old, p.url)
	p.end(fmt.Sprintf("%s, replaces %s", p.outcome(r.Result), r.Old), err)
}

func (s *script) planReplace(a []string) {
	old := s.id(a, 0)
	p := s.begin(a[1:])
	plan, err := p.joiner(false).PlanReplace(p.ctx, old, p.url)
	p.end(strings.ReplaceAll(plan.String(), "\n", "\n             "), err)
}

// joinConcurrently runs several joins concurrently. Their order is arbitrary, so it prints only the
// results, without IDs and times.
func (s *script) joinConcurrently(a []string) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	var results []string
	isOption := func(arg string) bool { return !strings.Contains(arg, "@") }
	for i, nameAndURL := range slices.DeleteFunc(slices.Clone(a), isOption) {
		name, url, _ := strings.Cut(nameAndURL, "@")
		p := s.begin(append([]string{name, url}, slices.DeleteFunc(slices.Clone(a), func(arg string) bool { return !isOption(arg) })...))
		p.config.Observe = nil
		p.extraLatency = time.Duration(i) * 541 * time.Nanosecond
		wg.Go(func() {
			_, err := p.joiner(false).Join(p.ctx, url)
			p.cancel()
			end := "= " + nameAndURL + " is a voter"
			if err != nil {
				end = "= " + nameAndURL + ": " + errorFields(err)
			}
			mu.Lock()
			defer mu.Unlock()
			results = append(results, end)
		})
	}
	wg.Wait()
	slices.Sort(results)
	fmt.Fprintln(&s.out, strings.Join(results, "\n"))
	s.members(false)
}
