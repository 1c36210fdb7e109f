package model

import (
	"maps"
	"runtime"
	"slices"
	"sync"
)

// hostState is the part of a supervised host's state that a cancelled call must handle.
type hostState struct {
	hidden                 bool
	file                   string // the content of the pod's file, even if it is hidden
	running                bool
	listed, started, voter bool
}

// A situation is a place in the library that makes a request or calls a hook, with the host's state at that time.
// Most calls repeat a situation, because the library polls while it waits.
type situation struct {
	stack [32]uintptr
	state hostState
}

// cancelPoints selects the calls of a run at which further runs cancel the context. Calls are numbered from 1.
type cancelPoints struct {
	mu              sync.Mutex
	first, last     map[situation]int
	lastWithoutFile int // the call of the Start hook
	firstHidden     int // the first call while the pod's file was hidden; 0 if there is none
}

func newCancelPoints() *cancelPoints {
	return &cancelPoints{first: map[situation]int{}, last: map[situation]int{}}
}

// record records a call that the current goroutine makes.
func (c *cancelPoints) record(call int, state hostState) {
	at := situation{state: state}
	runtime.Callers(2, at.stack[:])
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.first[at] == 0 {
		c.first[at] = call
	}
	c.last[at] = call
	if state.file == "" {
		c.lastWithoutFile = call
	}
	if state.hidden && c.firstHidden == 0 {
		c.firstHidden = call
	}
}

// from returns the first and the last call of each situation, without those before the given call.
func (c *cancelPoints) from(earliest int) []int {
	calls := slices.AppendSeq(slices.Collect(maps.Values(c.first)), maps.Values(c.last))
	slices.Sort(calls)
	return slices.DeleteFunc(slices.Compact(calls), func(call int) bool { return call < earliest })
}
