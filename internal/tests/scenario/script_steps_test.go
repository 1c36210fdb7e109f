package scenario_test

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func (s *script) steps(a []string) {
	s.step(func() *process { return s.begin(a) }, func(p *process, m member.Memory) (member.StepResult, error) {
		return p.joiner(false).Step(p.ctx, p.url, m)
	})
}

func (s *script) abortSteps(a []string) {
	s.step(func() *process { return s.begin(a) }, func(p *process, m member.Memory) (member.StepResult, error) {
		return p.joiner(false).AbortStep(p.ctx, p.url, m)
	})
}

func (s *script) stepsByID(a []string) {
	id := s.id(a, 1)
	s.step(func() *process { p, _ := s.byID(a[1:]); return p }, func(p *process, m member.Memory) (member.StepResult, error) {
		if a[0] == "remove" {
			return member.RemoveStep(p.ctx, p.client(), id, p.config, m)
		}
		return learner.PromoteStep(p.ctx, p.client(), id, p.config, m)
	})
}

// step repeats stepOnce until the operation is done, each time in a new process that loads its
// memory from JSON. It prints how often the memory changed.
func (s *script) step(begin func() *process, stepOnce func(*process, member.Memory) (member.StepResult, error)) {
	kept, last, written := []byte("{}"), "", 0
	for range 5000 {
		p := begin()
		p.config.Observe = nil
		var memory member.Memory
		require.NoError(s.t, json.Unmarshal(kept, &memory))
		r, err := stepOnce(p, memory)
		p.cancel()
		if err == nil && r.Did == member.DoWait && r.Why != nil {
			s.checkPause(r.Why)
		}
		p.checkLog()
		if r.Why != nil && (member.ReasonOf(r.Why) == "Unknown" || reason.Hint(r.Why) == "") {
			s.violations = append(s.violations, "unknown reason or missing hint: "+r.Why.Error())
		}
		s.writes()
		if did := topicOf(member.Event{Kind: member.Kind(r.Did), Text: r.Text}); did != last && err == nil {
			about := r.Member.String()
			if r.Member.ID == 0 {
				about = "the joining member"
			}
			s.printTimed("did %s: %s", r.Did, cmp.Or(r.Text, about))
			last = did
		}
		now, marshalErr := json.Marshal(r.Memory)
		require.NoError(s.t, marshalErr)
		if string(now) != string(kept) {
			written++
		}
		if kept = now; p.losesMemory {
			kept = []byte("{}")
		}
		if err != nil || r.Did == member.DoDone {
			p.did = nil
			s.printTimed("memory written %d times", written)
			if r.Result.Member.ID == 0 {
				p.end("removed", err)
			} else {
				p.end(p.outcome(r.Result), err)
			}
			return
		}
		time.Sleep(max(r.After, p.every))
	}
	s.printTimed("= not done after 5000 steps")
}
