package unusual_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// The rows of this file test the calls beside the cluster of one that Debian's package starts on localhost. They need
// only a running unit, so the program takes the part of systemctl. etcdtest/e2e/hosts tests the real package and systemd.

const (
	packageUnit = "/lib/systemd/system/etcd.service"
	ownUnit     = "/etc/systemd/system/etcd.service"
	enabledLink = "/etc/systemd/system/multi-user.target.wants/etcd.service"
)

// installDebianPackage writes the package's unit, with this site's paths. It enables that unit at the first boot.
const installDebianPackage = `mount -t tmpfs units /lib/systemd
	mkdir -p /lib/systemd/system /etc/default /etc/systemd/system/multi-user.target.wants
	printf '%s\n' '[Service]' "Environment=ETCD_NAME=$NAME" "Environment=ETCD_DATA_DIR=$DIR/disk/default" \
		EnvironmentFile=-/etc/default/etcd Type=notify ExecStart=` + etcdBinary + ` Restart=on-abnormal \
		'[Install]' WantedBy=multi-user.target >` + packageUnit + `
	[ -e /etc/default/etcd ] || { touch /etc/default/etcd; ln -s ` + packageUnit + " " + enabledLink + `; }
`

// replaceDebianUnit uses a Spec, whose unit hides that of the package.
func replaceDebianUnit(p *program) error {
	service := unitService{p.process("sh")}
	p.spec.Unit.Program = etcdBinary
	p.hooks = func(_ call, spec manifest.Spec) (member.Config, error) {
		return spec.Systemd(ownUnit, service.systemctl), nil
	}
	return service.boot(p)
}

// keepDebianUnit follows "An existing unit or pod" in docs/hosts.md.
func keepDebianUnit(p *program) error {
	service := unitService{p.process("sh")}
	p.hooks = func(c call, _ manifest.Spec) (member.Config, error) {
		config, err := manifest.ExistingUnit(context.Background(), packageUnit, service.systemctl)
		config.Rejoin = slices.Contains([]call{found, join, joinAsVoter, replace}, c) // archives the package's cluster
		return config, err
	}
	return service.boot(p)
}

// A unitService runs etcd with the environment of etcd.service.
type unitService struct{ shell *manifest.Process }

// boot starts the unit if it is enabled. At the first boot, it waits until the package's cluster serves.
func (u unitService) boot(p *program) error {
	p.adjust(func(_ call, config *member.Config) { config.Exited = u.shell.Exited }) // the ready-made hook runs the real systemctl
	if _, err := os.Lstat(enabledLink); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := u.start(context.Background()); err != nil || p.boot > 1 {
		return err
	}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
		if isReady("http://127.0.0.1:2379") {
			return nil
		}
	}
	return errors.New("the etcd of the package does not serve")
}

func (u unitService) start(ctx context.Context) error {
	if u.shell.Running() {
		return nil
	}
	const script = `set -a; eval "$(sed -n 's/^Environment=//p; s/^EnvironmentFile=-*/. /p' "$0")"; exec ` + etcdBinary
	return u.shell.Start(ctx, "-ec", script, effectiveUnit())
}

func effectiveUnit() string {
	if _, err := os.Stat(ownUnit); err == nil {
		return ownUnit
	}
	return packageUnit
}

// systemctl is a [manifest.Runner].
func (u unitService) systemctl(ctx context.Context, _ string, args ...string) error {
	switch verb := args[0]; verb {
	case "daemon-reload": // each start reads the files
		return nil
	case "enable":
		return errors.Join(os.RemoveAll(enabledLink), os.Symlink(effectiveUnit(), enabledLink))
	case "disable":
		if err := os.RemoveAll(enabledLink); err != nil || !slices.Contains(args, "--now") {
			return err
		}
		return u.shell.Stop(ctx)
	case "start":
		return u.start(ctx)
	case "stop":
		return u.shell.Stop(ctx)
	case "restart", "try-restart":
		if verb == "try-restart" && !u.shell.Running() {
			return nil
		}
		return errors.Join(u.shell.Stop(ctx), u.start(ctx))
	}
	return fmt.Errorf("the test's systemctl lacks the command %q", args)
}
