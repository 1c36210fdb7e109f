package manifest

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest/internal/process"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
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
	hostfile.Advise(ctx, fmt.Errorf("the stop of etcd alone has failed (%w), so the units that require etcd are stopped too", err),
		"start them again, if there are any")
	return run.systemctl(ctx, "stop", unit)
}

// restartAlone starts the unit in a Restart, although another unit may have started it with the old files.
// It ends with start, which pulls in what etcd requires, such as its disk.
func (run Runner) restartAlone(ctx context.Context, unit string, changed bool) error {
	state := showUnit(ctx, unit, "ActiveState,SubState,BoundBy,ConsistsOf,Requires,Wants")
	parts := partsToRenew(ctx, state)
	// try-restart skips a starting unit in systemd 244 to 251, and does not wait for the units that etcd requires.
	// A stopped etcd gets no second stop, because that would wait for a slow unit with BindsTo=.
	started := state["ActiveState"] == "active" || state["ActiveState"] == "activating"
	if started && (changed || len(parts) > 0) {
		if crashStopsSidecar(ctx, state) { // a start cancels that job, but runs the units that etcd requires once more
			_ = run.systemctl(ctx, "start", "--no-block", unit) // the last start reports an error
		}
		_ = run.repeatAfterSignal(ctx, "stop", onlyThisUnit, unit) // try-restart covers a refused or cancelled stop
	}
	for _, part := range parts { // in this mode the stop begins at once, so etcd's start can follow it
		if err := run.repeatAfterSignal(ctx, "stop", "--no-block", "--job-mode=ignore-dependencies", part); err != nil {
			hostfile.Advise(ctx, fmt.Errorf("%s does not run again for the new server: %w", part, err), allowCommand)
		}
	}
	verb := "start"
	if changed {
		if err := run.repeatAfterSignal(ctx, "try-restart", "--no-block", onlyThisUnit, unit); err != nil && ctx.Err() == nil {
			hostfile.Advise(ctx, fmt.Errorf("any running unit that requires etcd restarts too, because try-restart failed: %w", err), allowCommand)
			verb = "restart"
		}
	}
	return run.systemctl(ctx, verb, "--no-block", unit)
}

const allowCommand = "allow that command (docs/reference/hostfiles.md lists the commands)"

// crashStopsSidecar reports whether etcd has crashed, and a unit with BindsTo= on it is still stopping.
func crashStopsSidecar(ctx context.Context, etcd systemd.State) bool {
	return etcd["SubState"] == "auto-restart" && slices.ContainsFunc(unitNames(etcd["BoundBy"]), func(name string) bool {
		return showUnit(ctx, name, "ActiveState")["ActiveState"] == "deactivating"
	})
}

// partsToRenew returns the finished services with PartOf= on etcd that its start brings back, such as one that prepares
// its variables. It omits those whose stop could take a disk away, or end another unit or this program.
func partsToRenew(ctx context.Context, etcd systemd.State) []string {
	pulledIn := unitNames(etcd["Requires"] + " " + etcd["Wants"])
	return filter(unitNames(etcd["ConsistsOf"]), func(name string) bool {
		if !strings.HasSuffix(name, ".service") || !slices.Contains(pulledIn, name) || process.RunsIn(name) {
			return false
		}
		part := showUnit(ctx, name, "SubState,ExecStop,ExecStopPost,BoundBy")
		return part["SubState"] == "exited" && part["ExecStop"]+part["ExecStopPost"]+part["BoundBy"] == ""
	})
}

// unitNames splits a list from showUnit. systemctl quotes a name that has a backslash.
func unitNames(list string) []string {
	names := strings.Fields(list)
	for i, name := range names {
		if unquoted, err := strconv.Unquote(name); err == nil {
			names[i] = unquoted
		}
	}
	return names
}

// showUnit returns properties of one of this host's system units; none if they are unknown. A [Runner] returns no output.
func showUnit(ctx context.Context, unit, properties string) systemd.State {
	text, _ := commandOutput(ctx, "systemctl", "show", "--property="+properties, "--", unit) // the Exited hook reports an error
	return systemd.ParseState(text)
}

// repeatAfterSignal runs systemctl once more if a signal has killed it. Ctrl-C reaches this child too, whereas the context
// of a restart outlasts a cancellation. The callers would take that for a refusal.
func (run Runner) repeatAfterSignal(ctx context.Context, args ...string) error {
	if err := run.systemctl(ctx, args...); !killedBySignal(err) || ctx.Err() != nil {
		return err
	}
	return run.systemctl(ctx, args...)
}
