package member

import (
	"context"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/version"
)

// guard checks a decision for hazards. Before a removal, it repeats a failed ghost check.
func (r *run) guard(ctx context.Context, c decide.Case, act decide.Act) (decide.Case, decide.Act, error) {
	if retry, err := r.looker.GhostCheck(); err != nil && decide.MayRemoveGhost(c, act) {
		if retry {
			return r.weigh(ctx, true)
		}
		// A refusal would keep hosts without HTTP access from removing any dead member.
		text := fmt.Sprintf("cannot check whether %s is a ghost (hazard %s): %v. Allow GET /debug/vars on the leader's client URL (ClientConfig.ClientTLS)",
			act.Member, version.GhostRemovalPanic, err)
		r.warnOnce(text, Event{Kind: Warned, Text: text})
	}
	return c, r.guarded(ctx, c, act), nil
}

// guarded reads the facts on which the hazards of an act depend. It returns the act, or
// a refusal if the act would trigger one.
func (r *run) guarded(ctx context.Context, c decide.Case, act decide.Act) decide.Act {
	known := decide.Conditions{Joining: r.joining(), V2: r.looker.V2Servers()}
	if dir, can := r.config.DataDir.(cluster.FormatReader); can && decide.NeedsFormat(c, act) {
		if format, err := hook.Call(ctx, dir.Format); err == nil { // otherwise etcd reports the problem
			known.Format = format
		}
	}
	if text := decide.V2Warning(c, act, known); text != "" {
		r.warnOnce(text, Event{Kind: Warned, Text: text})
	}
	return decide.Guard(c, act, known)
}

// joining reports whether this pass works towards starting or promoting a member.
func (r *run) joining() bool { return !r.undoing && !r.verb.leaves() && r.verb != VerbMoveLeader }
