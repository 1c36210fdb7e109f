package model

import (
	"context"
	"fmt"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

// actor runs one operation, in a new process after each crash.
type actor struct {
	st     *stage
	index  int
	verb   verb
	url    string     // peer URL for a join or abort
	name   string     // of its server
	id     cluster.ID // the target member; 0 selects it by url
	old    cluster.ID // the member to replace; 0 if none
	host   *clustertest.Host
	former []cluster.ID // the host's entries at the start
	lives  int
	calls  map[string]int
	err    error    // result of the last process
	by     *process // the process that returned err; nil if it was killed
}

// isAbout reports whether the actor may change m. A promoter may change any learner.
func (a *actor) isAbout(m cluster.Member) bool {
	return a.id == m.ID || a.old == m.ID || a.st.cluster.HostOf(m.ID) == a.host || a.verb.name == "promoter" && m.Learner
}

// mostLives is how often an actor's process may be killed before it gives up.
const mostLives = 3

// act runs the operation, and repeats it if the process is killed.
func (a *actor) act(ctx context.Context) {
	for range mostLives {
		var p *process
		if p, a.err = a.live(ctx); !p.dead.Load() {
			a.by = p
			a.st.checkError(a)
			return
		}
		a.by = nil
		time.Sleep(time.Duration(drawn(a.st.seed, p.lane)%5000)*time.Millisecond + 77*time.Nanosecond)
	}
}

// live runs the operation in one process. It does not wait for a killed process.
func (a *actor) live(ctx context.Context) (*process, error) {
	ctx, cancel := context.WithTimeout(ctx, a.st.patience)
	p := &process{st: a.st, actor: a, lane: fmt.Sprintf("%d.%d %s", a.index, a.lives, a.verb.name), cancel: cancel,
		last: map[cluster.ID]read{}, shown: map[cluster.ID]shown{}, mine: map[cluster.ID]bool{}, impostures: map[clustertest.Op]bool{}}
	a.lives++
	done := make(chan error, 1)
	killed := ctx.Done()
	a.st.running.Go(func() {
		defer cancel()
		done <- a.verb.call(ctx, p)
	})
	for {
		select {
		case err := <-done:
			a.st.trace("%s ends: %v", p.lane, err)
			return p, err
		case <-killed:
			if p.dead.Load() {
				return p, errKilled
			}
			killed = nil // it is undoing
		}
	}
}
