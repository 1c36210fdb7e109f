package manifest

import (
	"context"
	"fmt"
	"reflect"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

// A plainStop is a ready-made stop hook that only stops etcd. A caller's hook may also unmount the data.
type plainStop func(context.Context) error

func (stop plainStop) call(ctx context.Context) error { return stop(ctx) }

// isPlainStop reports whether stop is the method call of a plainStop. It compares their code, because
// Go cannot compare functions. A wrapper has its own code, so it counts as the caller's hook.
func isPlainStop(stop func(context.Context) error) bool {
	return reflect.ValueOf(stop).Pointer() == reflect.ValueOf(plainStop(nil).call).Pointer()
}

// checkRetirement returns an error if the operation's hooks would certainly fail to archive the data after
// the removal of a running voter. It returns nil if the caller has replaced or wrapped one of them.
func checkRetirement(ctx context.Context) error {
	old, removedFirst := hostfile.RunningVoter(ctx)
	hooks := hostfile.RetireHooksOf(ctx)
	if !removedFirst || !isPlainStop(hooks.Stop) {
		return nil
	}
	var err error
	switch dir := hooks.DataDir.(type) { // a type that embeds DataDir may have its own Archive
	case DataDir:
		err = dir.checkArchive()
	case *DataDir:
		err = dir.checkArchive()
	}
	return onlyIf(err != nil, fmt.Errorf("archiving the data would fail after the removal of %s: %w", old, err))
}
