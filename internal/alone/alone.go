// Package alone lets a founding and a rebuild start and await etcd with the code of a join. Their server is alone:
// no other member can report on it, and the caller may have no client that the server accepts.
//
// Package member implements [Call]. Its Engine carries the constructor, which therefore needs no exported name there.
package alone

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/member"
)

// Begin returns the call for this host's member m, or an error if config is invalid. verb names the call in events.
// The caller must call [Call.End].
func Begin(ctx context.Context, config member.Config, verb member.Verb, m cluster.Member) (Call, error) {
	call, err := carry.Get(new(member.Engine)).Begin(ctx, config, verb, m)
	if err != nil {
		return nil, err
	}
	return call, nil
}

// A Call is one founding, or one start in a rebuild. Use it from one goroutine.
type Call interface {
	// Start calls the Start hook.
	Start(context.Context, member.StartSpec) error
	// Await repeats check until that is done, and then returns its error. An earlier error is the reason to wait.
	// Await fails if the started server exits, or makes no progress for Config.StallTimeout. The metrics at metricsURL
	// show that progress; it is unknown if the URL is empty.
	Await(ctx context.Context, metricsURL string, check func(context.Context) (done bool, err error)) error
	// Warn emits a warning once. A later error of Await repeats it.
	Warn(warning error)
	// Archived emits that event, with the reason for archiving the data.
	Archived(why string)
	// End emits the last event for the result err.
	End(err error)
}
