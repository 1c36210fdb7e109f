package member

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Leave removes this host's member and then stops its server; see [Leave]. It takes the ID from
// Config.DataDir, so a repeated call never removes a later member with the same name.
// If that directory has no readable data of a member, Leave changes nothing and returns [ErrNoMember].
// The data may be a copy, so it returns [ErrOtherName] if the member has another name, or runs without that data.
func (e *Engine) Leave(ctx context.Context) error {
	if err := e.checkCreated(); err != nil {
		return err
	}
	if e.config.DataDir == nil {
		return reason.Input("Config.DataDir", "nil", "must be set for Leave")
	}
	data, err := inspect(ctx, e.config.DataDir)
	switch {
	case err != nil:
		err = hookFailed(ctx, err, "cannot inspect the data directory")
	case data.Kind != cluster.DataMember: // the host's file is no evidence, because it can be a copy
		err = reason.WithHint(reason.WithText(reason.ErrNoMember, "this host has no readable data of a member"),
			"check the data's path and mount; if the data is lost, call Remove with "+e.idToRemove(ctx)+", and then stop etcd")
	default:
		return leave(ctx, e.client, data.MemberID, e.name, e.config)
	}
	return (&JoinError{Verb: VerbLeave, Name: e.name, Step: StepCheck, Err: err}).withHint()
}

// idToRemove describes the ID of this host's member if its data is lost.
func (e *Engine) idToRemove(ctx context.Context) string {
	var id cluster.ID
	if file := e.config.HostFile; file != nil {
		id, _ = hook.Call(ctx, func(context.Context) (cluster.ID, error) { return sealedFor(file, decide.Goal{Name: e.name}), nil })
	}
	if id == 0 {
		return "the member's ID"
	}
	return "the member's ID, which is " + id.String() + " according to this host's sealed file"
}
