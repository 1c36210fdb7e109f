package manifest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/pace"
)

// A Runner runs a command and waits for it. An error describes the failure and includes the output.
type Runner func(ctx context.Context, name string, args ...string) error

// isDefault reports whether run stands for [Exec], and so is known to control this host's systemd.
func (run Runner) isDefault() bool { return run == nil }

// Exec is the [Runner] that starts processes. If ctx ends first, the error wraps the context's error.
func Exec(ctx context.Context, name string, args ...string) error {
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if ended := interruption(ctx, err); ended != nil {
		return fmt.Errorf("%s %s: %w", name, strings.Join(args, " "), ended)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// interruption returns the context's error if a command failed with err and ctx has ended. Ctrl-C can
// kill a child before this program cancels ctx, so it waits briefly after a signal.
func interruption(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if killedBySignal(err) {
		pace.Sleep(ctx, 250*time.Millisecond)
	}
	return ctx.Err()
}

func killedBySignal(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && !exit.Exited()
}

// start enables and starts the unit, or restarts it if its files have changed. A member that has run
// before is started even if the unit cannot be enabled.
func (run Runner) start(ctx context.Context, unit string, changed bool) error {
	verb := "start"
	if changed {
		verb = "restart"
		if err := run.systemctl(ctx, "daemon-reload"); err != nil {
			return err
		}
	}
	if err := run.systemctl(ctx, "enable", unit); err != nil {
		if !hostfile.Of[hostfile.StartCall](ctx).Resumes || ctx.Err() != nil {
			return err
		}
		hostfile.Advise(ctx, fmt.Errorf("etcd may stay stopped after the next boot: %w", err),
			"correct the cause, and run systemctl enable "+unit)
	}
	if hostfile.Of[hostfile.Call](ctx).InRestart {
		return run.restartAlone(ctx, unit, changed)
	}
	return run.systemctl(ctx, verb, "--no-block", unit)
}

func (run Runner) systemctl(ctx context.Context, args ...string) error {
	if run.isDefault() {
		run = Exec
	}
	return run(ctx, "systemctl", args...)
}
