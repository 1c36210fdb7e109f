// Package supervisord has the hooks of docs/hosts.md for supervisord. That page shows the program section that they need.
// Copy this file into your program.
package supervisord

import (
	"context"
	"fmt"
	"os/exec"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// A supervisord controls the program "etcd" through supervisorctl.
type supervisord struct {
	conf string // such as "/etc/supervisor/supervisord.conf"
}

// config returns hooks that write etcd's settings to path, which the program's command must name.
func (s supervisord) config(spec manifest.Spec, path string) member.Config {
	config := spec.ConfigFile(path, s.run, s.stop)
	config.Exited = s.exited
	return config
}

func (s supervisord) run(ctx context.Context, restart bool) error {
	verb := "start" // leaves a running etcd alone
	if restart {
		verb = "restart"
	}
	out, err := s.ctl(ctx, verb, "etcd")
	if strings.Contains(out, "spawn error") {
		return nil // supervisord tries again, and exited reports the cause
	}
	return err
}

func (s supervisord) stop(ctx context.Context) error {
	_, err := s.ctl(ctx, "stop", "etcd")
	return err
}

func (s supervisord) exited(ctx context.Context) *cluster.ExitError {
	status, _ := s.ctl(ctx, "status", "etcd") // fails for every stopped program
	if !strings.Contains(status, "FATAL") {
		return nil
	}
	log, _ := s.ctl(ctx, "tail", "-16384", "etcd")
	return &cluster.ExitError{Code: 1, Output: log} // supervisorctl does not show the real code
}

func (s supervisord) ctl(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "supervisorctl", append([]string{"-c", s.conf}, args...)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("supervisorctl %s: %w: %s", args[0], err, strings.TrimSpace(string(out)))
	}
	return string(out), err
}
