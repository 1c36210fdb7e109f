package member

import (
	"cmp"
	"context"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// defaultState is the State of a ready-made config.
type defaultState interface {
	State
	DefaultPath() string
}

// stateFor returns the State that a call uses. Add omits the default one, because Promote can finish that join
// without clearing the record. A later Join would then take the voter for a new member.
func stateFor(verb Verb, state State) State {
	if _, isDefault := state.(defaultState); isDefault && verb == VerbAdd {
		return nil
	}
	return state
}

// unfinishedIn returns the replacement by this host that intent records.
func (h *host) unfinishedIn(intent Intent, s cluster.Snapshot) decide.Unfinished {
	u := decide.UnfinishedIn(intent, s, h.goal.Name, h.goal.PeerURLs)
	if state, isDefault := h.config.State.(defaultState); isDefault {
		u.Path = state.DefaultPath()
	}
	return u
}

// store saves an intent. If the default State fails, it only warns, because the caller has not asked for
// that file, and a full disk may be the reason for the call.
func (h *host) store(ctx context.Context, intent Intent) error {
	err := hook.Do(ctx, func(ctx context.Context) error { return h.config.State.Save(ctx, intent) })
	switch _, isDefault := h.config.State.(defaultState); {
	case err == nil:
		h.stored = stateInUse
	case !isDefault || ctx.Err() != nil:
		return cmp.Or(ctx.Err(), hookFailed(ctx, err, "cannot save the state before the change"))
	default:
		warning := reason.Advise(fmt.Errorf("cannot save the state, so a repetition of this call may need an operator: %w", err),
			"make that directory writable, and free space on its disk")
		h.report.emitOnce("cannot save the state", Event{Kind: Warned, Text: warning.Error()})
	}
	h.saved = intent.Do
	return nil
}

// reduceState leaves only record in Config.State after a join; the zero record clears it. If that fails, the next call retries.
func (h *host) reduceState(ctx context.Context, record Intent) {
	if record.None() {
		h.clearState(ctx)
		return
	}
	if was := h.loaded; h.saved == "" && was.Do == record.Do && was.MemberID == record.MemberID && !was.Added {
		return // every boot and every Step would write it again
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.ask.Reach.EndpointTimeout)
	defer cancel()
	if err := h.saveState(ctx, record); err != nil {
		h.report.warn("cannot update the saved state, which still shows a pending join: " + err.Error())
	}
}
