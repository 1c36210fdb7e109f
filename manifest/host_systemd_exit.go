package manifest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
)

// unitExited returns the Exited hook for the unit at unitFile. It runs systemctl show and journalctl
// itself, because a [Runner] returns no output.
func unitExited(unitFile string) func(context.Context) *cluster.ExitError {
	name := filepath.Base(unitFile)
	return func(ctx context.Context) *cluster.ExitError {
		state, err := unitState(ctx, unitFile)
		if err != nil && ctx.Err() == nil {
			hostfile.Warnf(ctx, "cannot check whether etcd has exited: systemctl show %s: %w", name, err)
		}
		if state == nil {
			return nil
		}
		if state.NearsStartTimeout(time.Now()) {
			hostfile.Warn(ctx, errStartTimeout(name, state["TimeoutStartUSec"]))
		}
		if state.Idle() {
			warnOfFailedDependency(ctx, name)
		}
		code, ended, exited := state.Exit(time.Now())
		if !exited {
			return nil
		}
		exit := &cluster.ExitError{Code: code, Ended: ended}
		since := cmp.Or(state.Time("ExecMainStartTimestamp"), exit.Ended).Add(-time.Second)
		// With --since, systemd up to 253 would return the first lines instead of the last.
		entries, err := commandOutput(ctx, "journalctl", "--unit="+name, "--lines=1000", "--output=json", "--all", "--quiet")
		exit.Output = journalText(entriesSince(entries, since))
		if err != nil || exit.Output == "" {
			exit.Output = "systemd reports " + state["Result"] + " for " + name + ", and its journal is empty or unreadable"
		}
		return exit
	}
}

// unitState returns the state of the unit at unitFile; nil if it is unknown, or if systemd has another unit with this name.
func unitState(ctx context.Context, unitFile string) (systemd.State, error) {
	text, err := commandOutput(ctx, "systemctl", "show", "--property="+systemd.StateProperties, "--", filepath.Base(unitFile))
	if state := systemd.ParseState(text); fspath.SameFile(state["FragmentPath"], unitFile) {
		return state, err
	}
	return nil, err
}

// commandOutput returns a command's output, with times in UTC.
func commandOutput(ctx context.Context, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "TZ=UTC", "LC_ALL=C")
	out, err := cmd.Output()
	if ended := interruption(ctx, err); ended != nil {
		return string(out), ended
	}
	return string(out), err
}

func errStartTimeout(unit, limit string) error {
	return reason.Advise(fmt.Errorf("systemd stops %s if etcd is not ready within its start timeout (%s), even during a snapshot", unit, limit),
		"if the start can take longer, set TimeoutStartSec=infinity in a drop-in")
}

// warnOfFailedDependency warns if systemd has given up the last start of an idle unit. That leaves the unit's state
// unchanged, so only the journal shows it.
func warnOfFailedDependency(ctx context.Context, unit string) {
	line, _ := commandOutput(ctx, "journalctl", "--unit="+unit, "--lines=1", "--output=json", "--quiet") // only a hint depends on it
	var last journalEntry
	if json.Unmarshal([]byte(line), &last) == nil && last.dependencyFailed() {
		hostfile.Advise(ctx, fmt.Errorf("%s is stopped, because a unit that it requires has failed", unit), "run systemctl list-dependencies "+unit)
	}
}
