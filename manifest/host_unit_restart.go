package manifest

import (
	"context"
	"fmt"
)

// onlyThisUnit leaves the units with Requires= or PartOf= on etcd running. Otherwise systemd stops them first, for an
// unlimited time, and a start does not bring them back. The caller may be one of them.
const onlyThisUnit = "--job-mode=ignore-requirements"

// stopAlone stops the unit for a Restart. It falls back to a plain stop, because sudo may refuse the option, and
// because the automatic restart of a unit that requires or wants etcd cancels the first stop.
func (run Runner) stopAlone(ctx context.Context, unit string) error {
	err := run.repeatAfterSignal(ctx, "stop", onlyThisUnit, unit)
	if err == nil || ctx.Err() != nil {
		return err
	}
	advise(ctx, fmt.Errorf("the stop of etcd alone has failed (%w), so the units that require etcd are stopped too", err),
		"start them again, if there are any")
	return run.systemctl(ctx, "stop", unit)
}

// restartAlone starts the unit with its changed files in a Restart. It needs try-restart, because another unit may
// have started etcd with the old files. It also needs start, which pulls in what etcd requires, such as its disk.
func (run Runner) restartAlone(ctx context.Context, unit string) error {
	verb := "start"
	if err := run.repeatAfterSignal(ctx, "try-restart", "--no-block", onlyThisUnit, unit); err != nil && ctx.Err() == nil {
		advise(ctx, fmt.Errorf("any running unit that requires etcd restarts too, because try-restart failed: %w", err),
			"allow that command (docs/upgrading.md)")
		verb = "restart"
	}
	return run.systemctl(ctx, verb, "--no-block", unit)
}

// repeatAfterSignal runs systemctl once more if a signal has killed it. Ctrl-C reaches this child too, whereas the context
// of a restart outlasts a cancellation. The callers would take that for a refusal.
func (run Runner) repeatAfterSignal(ctx context.Context, args ...string) error {
	if err := run.systemctl(ctx, args...); !killedBySignal(err) || ctx.Err() != nil {
		return err
	}
	return run.systemctl(ctx, args...)
}
