package rebuild

import (
	"context"
	"fmt"

	"github.com/etcdjoin/etcdjoin/examples/etcdjoin/internal/exitcode"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// unfinishedRebuild is the error of other subcommands while the marker of a rebuild exists.
type unfinishedRebuild struct{ marker string }

func (e unfinishedRebuild) Error() string {
	return "a rebuild of this host is unfinished, as " + e.marker + " shows"
}

func (unfinishedRebuild) Advice() string { return "wait for etcdjoin rebuild, or run it again" }

func checkNoRebuild(data member.DataDir) error {
	if dir, known := data.(manifest.DataDir); known && exists(layout{dir}.marker()) {
		return exitcode.With(unfinishedRebuild{layout{dir}.marker()}, exitcode.Retry)
	}
	return nil
}

// Exclude fails during a rebuild. The returned Start hook checks again, because a rebuild can
// begin while a join waits for the quorum.
func Exclude(c member.Config) (member.Config, error) {
	if err := checkNoRebuild(c.DataDir); err != nil {
		return c, reason.Advise(fmt.Errorf("%w. %s", err, nothingChanged), unfinishedRebuild{}.Advice())
	}
	if start := c.Start; start != nil {
		c.Start = func(ctx context.Context, s member.StartSpec) error {
			if err := checkNoRebuild(c.DataDir); err != nil {
				return err
			}
			return start(ctx, s)
		}
	}
	return c, nil
}
