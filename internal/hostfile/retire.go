package hostfile

import "context"

// RetireHooks are the hooks with which an operation stops a removed member's server and archives its data.
type RetireHooks struct {
	Stop    func(context.Context) error // nil if there is none
	DataDir any                         // a member.DataDir; nil if there is none
}

type retireHooksKey struct{}

// WithRetireHooks returns a context in which [File.Check] can determine whether the caller has replaced these hooks.
func WithRetireHooks(ctx context.Context, hooks RetireHooks) context.Context {
	return context.WithValue(ctx, retireHooksKey{}, hooks)
}

// RetireHooksOf returns the hooks from [WithRetireHooks]; zero if they are unknown.
func RetireHooksOf(ctx context.Context) RetireHooks {
	hooks, _ := ctx.Value(retireHooksKey{}).(RetireHooks)
	return hooks
}
