// Package alone lets a founding and a rebuild start and await etcd with the code of a join. Their server is alone:
// no other member can report on it, and the caller may have no client that the server accepts.
//
// Package member implements [Call], and sets [Begin] so that it needs no exported name. It imports this
// package, so the arguments with its types are declared as any.
package alone

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// Begin returns the call for this host's member m, or an error if config is invalid. config is a member.Config,
// and verb names the call in events. The caller must call [Call.End].
var Begin func(ctx context.Context, config any, verb string, m cluster.Member) (Call, error)

// A Call is one founding, or one start in a rebuild. Use it from one goroutine.
type Call interface {
	// Start calls the Start hook with spec, which is a member.StartSpec.
	Start(ctx context.Context, spec any) error
	// Await repeats check until that is done. It fails if the started server exits, or makes no progress
	// for Config.StallTimeout. The metrics at metricsURL show that progress; it is unknown if the URL is empty.
	Await(ctx context.Context, metricsURL string, check Check) error
	// Warn emits a warning once. A later error of Await repeats it.
	Warn(warning error)
	// Archived emits that event, with the reason for archiving the data.
	Archived(why string)
	// End emits the last event for the result err.
	End(err error)
}

// A Check reports whether a wait is done, and err is then its result. Otherwise err is the reason to wait; nil if it is unknown.
type Check func(context.Context) (done bool, err error)
