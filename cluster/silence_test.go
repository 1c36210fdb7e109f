package cluster

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var noon = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

// hears returns one observation at the given time after noon.
func hears(after time.Duration, changes ...func(*listening)) listening {
	l := listening{At: noon.Add(after), Leader: 1, Term: 2, Bytes: 700}
	for _, change := range changes {
		change(&l)
	}
	return l
}

func moved(l *listening)     { l.Bytes++ }
func unseries(l *listening)  { l.Bytes = 0 } // the leader has no metric for the member
func answering(l *listening) { l.Sign = "its peer port answers" }
func unheard(l *listening)   { l.Deaf, l.Bytes = "connection refused", 0 }
func led(by ID, term uint64) func(*listening) {
	return func(l *listening) { l.Leader, l.Term = by, term }
}

// every returns observations at a fixed interval.
func every(interval, from, to time.Duration, changes ...func(*listening)) (ls []listening) {
	for at := from; at <= to; at += interval {
		ls = append(ls, hears(at, changes...))
	}
	return ls
}

func TestDeadRequiresContinuousSilence(t *testing.T) {
	const s = time.Second
	for name, tc := range map[string]struct {
		looks      [][]listening
		dead, idle bool // expected Dead if started, and NotRunning if unstarted and listed for an hour
	}{
		"half a minute":                     {[][]listening{every(s, 0, 30*s)}, true, true},
		"a second less":                     {[][]listening{every(s, 0, 29*s)}, false, false},
		"looks five seconds apart":          {[][]listening{every(5*s, 0, 30*s)}, true, true},
		"looks six seconds apart":           {[][]listening{every(6*s, 0, 36*s)}, false, true},
		"two looks, a minute apart":         {[][]listening{every(60*s, 0, 60*s)}, false, false},
		"never a byte from it":              {[][]listening{every(s, 0, 30*s, unseries)}, true, true},
		"a byte in the middle":              {[][]listening{every(s, 0, 15*s), every(s, 16*s, 40*s, moved)}, false, false},
		"a byte at the end":                 {[][]listening{every(s, 0, 30*s), {hears(31*s, moved)}}, false, false},
		"an answer in the middle":           {[][]listening{every(s, 0, 15*s), {hears(16*s, answering)}, every(s, 17*s, 40*s)}, false, false},
		"an answer at the end":              {[][]listening{every(s, 0, 30*s), {hears(31*s, answering)}}, false, false},
		"half a minute after an answer":     {[][]listening{{hears(0, answering)}, every(s, s, 31*s)}, true, true},
		"another leader in between":         {[][]listening{every(s, 0, 15*s, led(3, 3)), every(s, 16*s, 40*s)}, false, false},
		"the same leader in another term":   {[][]listening{every(s, 0, 15*s, led(1, 1)), every(s, 16*s, 40*s)}, false, false},
		"half a minute of the next leader":  {[][]listening{every(s, 0, 15*s, led(3, 1)), every(s, 16*s, 46*s)}, true, true},
		"unheard for a moment":              {[][]listening{every(s, 0, 15*s), every(s, 16*s, 18*s, unheard), every(s, 19*s, 30*s)}, true, true},
		"unheard for too long":              {[][]listening{every(s, 0, 15*s), every(s, 16*s, 22*s, unheard), every(s, 23*s, 30*s)}, false, true},
		"unheard at the end":                {[][]listening{every(s, 0, 30*s), every(s, 31*s, 40*s, unheard)}, false, false},
		"nothing but unheard":               {[][]listening{every(s, 0, 60*s, unheard)}, false, false},
		"an answer while it is unheard":     {[][]listening{every(s, 0, 29*s), {hears(30*s, unheard, answering)}}, false, false},
		"its own word as the leader":        {[][]listening{every(s, 0, 40*s, led(9, 2))}, false, true},
		"a clock that went back":            {[][]listening{every(s, 60*s, 85*s), every(s, 0, 10*s)}, false, false},
		"a clock that jumped ahead":         {[][]listening{every(s, 0, 2*s), {hears(time.Hour)}}, false, true},
		"a clock that jumped, two looks":    {[][]listening{{hears(0)}, {hears(time.Hour)}}, false, false},
		"moved by another's count restarts": {[][]listening{every(s, 0, 20*s), every(s, 21*s, 40*s, led(3, 3), moved)}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			var q Silence
			var last listening
			for _, looks := range tc.looks {
				for _, last = range looks {
					q = q.withObservation(last)
				}
			}
			s := Snapshot{At: last.At, Leader: last.Leader}
			m := Seen{Member: Member{ID: 9, Name: "m9"}, Silence: q, Since: last.At.Add(-time.Hour)}
			assert.Equal(t, tc.dead, s.Dead(m), "dead: %+v", q)
			assert.False(t, s.NotRunning(m, true), "it has run")
			m.Name = ""
			assert.Equal(t, tc.idle, s.NotRunning(m, false), "does not run: %+v", q)
		})
	}
}

// The observations are random, and include leader changes and unreadable metrics.
func TestMemberIsNotDeadWithin30SecondsOfSignOfLife(t *testing.T) {
	dead := 0
	for seed := range uint64(3_000) {
		g := rand.New(rand.NewPCG(seed, 0))
		var q Silence
		var bytes uint64
		at, sign := noon, noon.Add(-time.Hour)
		for range 80 {
			at = at.Add(time.Duration(100+g.IntN(5_000)) * time.Millisecond)
			l := listening{At: at, Leader: 1, Term: 2}
			switch g.IntN(80) {
			case 0:
				bytes, sign = bytes+1, at
			case 1:
				l.Sign, sign = "it answers", at
			case 2, 3:
				l.Deaf = "no"
			case 4:
				l.Leader = 2
			}
			l.Bytes = bytes
			q = q.withObservation(l)
			s := Snapshot{At: at, Leader: l.Leader}
			if s.Dead(Seen{Member: Member{ID: 9, Name: "m9"}, Silence: q}) {
				dead++
				require.GreaterOrEqual(t, at.Sub(sign), 30*time.Second, "seed %d: %+v", seed, q)
			}
		}
	}
	assert.Greater(t, dead, 1_000, "the generator hardly ever leads to a death")
}

func TestKnownLivenessOverridesSilence(t *testing.T) {
	s := Snapshot{At: noon, Leader: 1}
	m := Seen{Member: Member{ID: 9, Name: "m9"}, Liveness: Dead}
	assert.True(t, s.Dead(m))
	var q Silence
	for _, l := range every(time.Second, 0, 40*time.Second) {
		q = q.withObservation(l)
	}
	s.At = q.Newest
	m.Liveness, m.Silence = Alive, q
	assert.False(t, s.Dead(m))
	m.Liveness = Unknown
	assert.True(t, s.Dead(m))
	s.NoQuorum = true
	assert.False(t, s.Dead(m), "nobody commits")
}
