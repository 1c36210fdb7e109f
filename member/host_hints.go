package member

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// adviseOnStart adds likely mistakes on this host to the error's text if a started server never joined.
func (op *operation) adviseOnStart(err error) error {
	own, listed := op.looker.Last.ByID(op.journal.Started())
	stalled := errors.As(err, new(*cluster.StallError))
	if !listed || own.Started() || op.config.Start == nil || !stalled && !strings.Contains(err.Error(), "member count is unequal") {
		return err
	}
	if launch := op.journal.Entry.Server; launch.Starts > 1 {
		err = fmt.Errorf("%w; Start was called again, last with the initial cluster %s, and must replace a server that has another one", err, reason.Shown(launch.InitialCluster))
	}
	if stalled && op.config.DataDir == nil {
		err = fmt.Errorf("%w; a reused volume may hold the data of a removed member (Config.DataDir detects that)", err)
	}
	return err
}

// warnOfShortDeadline warns if ctx ends before a member can be proven dead.
func (op *operation) warnOfShortDeadline(ctx context.Context, wait decide.Act) {
	var proof *cluster.SilenceError
	deadline, limited := ctx.Deadline()
	if !limited || op.goal.Stepping() || !errors.As(wait.Why, &proof) || !proof.Member.Started() || time.Until(deadline) >= proof.Needs-proof.For {
		return
	}
	op.report.warn(fmt.Sprintf("the deadline is too short: proving that %s is dead takes %s, and each call starts over; allow more time", proof.Member, proof.Needs))
}
