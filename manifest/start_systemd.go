package manifest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// unitMode is world-readable, because systemd warns otherwise.
const unitMode = 0o644

// A Runner runs a command and waits for it. An error describes the failure and includes the output.
type Runner func(ctx context.Context, name string, args ...string) error

// Exec is the [Runner] that starts processes.
func Exec(ctx context.Context, name string, args ...string) error {
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// SystemdStart returns a start hook for [member.Config]. The hook writes spec's environment file to
// Unit.EnvironmentFile and its unit to unitFile, which must be in a directory that systemd reads.
// Then it reloads systemd, and enables and starts the unit. It does not wait for etcd, because a
// learner can take long to become ready. A nil run means [Exec].
//
// A running etcd is restarted if a file has changed. This includes a new member ID, which is stored
// in a comment. After a crash, the next call performs a pending restart, like [ConfigFileStart].
//
// The hook creates a missing directory of the environment file. It also creates a missing DataDir
// and parent of WALDir, with Unit.User as their owner.
func SystemdStart(unitFile string, spec Spec, run Runner) func(context.Context, member.StartSpec) error {
	return spec.renderedUnit(unitFile, run).start
}

// SystemdStop is the stop hook that belongs to [SystemdStart]: it stops and
// disables the unit, and returns when etcd has ended. A unit file that is
// missing is ignored. The files are kept. If the library calls the hook, a unit that
// starts another member than the removed one keeps running.
func SystemdStop(unitFile string, run Runner) func(context.Context) error {
	return func(ctx context.Context) error {
		if info, err := atomicfile.Stat(unitFile); err != nil || info == nil {
			return err
		}
		return guardStop(Environment, environmentFileOf(unitFile), run.disable(filepath.Base(unitFile)))(ctx)
	}
}

// environmentFileOf returns the first environment file of a unit, or "" if it is unknown.
func environmentFileOf(unitFile string) string {
	u := unitScan{root: os.DirFS(filepath.Dir(unitFile))}
	if err := u.take(filepath.Base(unitFile)); err != nil || len(u.envFiles) == 0 {
		return ""
	}
	return strings.TrimPrefix(u.envFiles[0], "-")
}

// renderedUnit returns the host file for a unit and an environment file that are rendered from s.
func (s Spec) renderedUnit(unitFile string, run Runner) *hostFile {
	at := location{Environment, orElse(s.Unit.EnvironmentFile, defaultEnvironmentFile)}
	return &hostFile{
		location: at, content: renderedFile{at, s, unitFile}, createsDir: true,
		run: func(ctx context.Context, restart bool) error {
			s.createDataDirs(ctx)
			return run.systemctl(ctx, startCommands(filepath.Base(unitFile), restart))
		},
		checkMore: func(ctx context.Context) error {
			_, missing := exec.LookPath(orElse(s.Unit.Program, defaultProgram))
			_, _, unknown := s.Unit.owner()
			if err := cmp.Or(missing, unknown); err != nil {
				warnf(ctx, "systemd may be unable to start etcd: %v", err)
			}
			return nil
		},
	}
}

// disable returns a hook that stops and disables a unit.
func (run Runner) disable(unit string) func(context.Context) error {
	return func(ctx context.Context) error { return run.systemctl(ctx, [][]string{{"disable", "--now", unit}}) }
}

func startCommands(unit string, restart bool) [][]string {
	if restart {
		return [][]string{{"daemon-reload"}, {"enable", unit}, {"restart", "--no-block", unit}}
	}
	return [][]string{{"enable", unit}, {"start", "--no-block", unit}}
}

func (run Runner) systemctl(ctx context.Context, commands [][]string) error {
	if run == nil {
		run = Exec
	}
	for _, args := range commands {
		if err := run(ctx, "systemctl", args...); err != nil {
			return err
		}
	}
	return nil
}
