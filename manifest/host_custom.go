package manifest

import (
	"context"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/process"
	"github.com/etcdjoin/etcdjoin/version"
)

// A customSupervisor starts and stops etcd with the functions of a caller, and knows nothing else about it.
type customSupervisor struct {
	at   location
	run  func(ctx context.Context, restart bool) error
	stop func(context.Context) error // may be nil
}

func (customSupervisor) release(context.Context) version.Version            { return version.Version{} }
func (customSupervisor) mismatches() []error                                { return nil }
func (customSupervisor) check(hookCall) error                               { return nil }
func (customSupervisor) audit(service) error                                { return nil }
func (customSupervisor) checkSeal() error                                   { return nil }
func (customSupervisor) write(_ context.Context, files service) error       { return files.writeAll() }
func (customSupervisor) seal(_ context.Context, s sealing) error            { return s.files.writeAll() }
func (customSupervisor) exitHook() func(context.Context) *cluster.ExitError { return nil }

func (c customSupervisor) start(ctx context.Context, call hookCall) error {
	if err := c.at.unhide(); err != nil { // the stop hook may be EditStop
		return err
	}
	return call.files.start(ctx, c.run)
}

func (c customSupervisor) checkServer(_ context.Context, database string) error {
	if c.at.form != ConfigFile {
		return nil
	}
	if other := process.OtherConfigFile(database, c.at.path); other != "" {
		return reason.Advise(fmt.Errorf("etcd runs with the config file %s, so the settings and the seal in %s have no effect", reason.Shown(other), c.at.path),
			"name the same file here and in the supervisor's command, and call Restart")
	}
	return nil
}

func (c customSupervisor) stopHook() func(context.Context) error {
	return guardStop(c.at.form, c.at.path, c.stop)
}

// A customConfig is the customSupervisor of an existing config file.
type customConfig struct{ customSupervisor }

func (c customConfig) mismatches() []error {
	return configFileMismatches(c.at.path, version.Version{})
}

// A customUnit is the customSupervisor of a single unit file. Its run function enables the unit, which reloads it.
type customUnit struct{ customSupervisor }

func (c customUnit) mismatches() []error                       { return editedUnitFileMismatches(c.at.path) }
func (c customUnit) seal(ctx context.Context, s sealing) error { return c.write(ctx, s.files) }

func (c customUnit) write(ctx context.Context, files service) error {
	return files.writeAndReload(ctx, c.at.path, func(ctx context.Context) error { return c.run(ctx, false) })
}

func (c customSupervisor) launch(hostSettings) launch {
	return launch{mayWriteFiles: true, hasAllSettings: c.at.form == ConfigFile} // etcd ignores flags and variables beside that file
}

func (customSupervisor) sharesKernel(hostSettings) bool { return false }

// An embeddedSupervisor is a customSupervisor whose run function starts etcd inside this program.
type embeddedSupervisor struct{ customSupervisor }

func (embeddedSupervisor) launch(hostSettings) launch {
	return launch{asChild: true, sameNetwork: true, hasAllSettings: true}
}

func (embeddedSupervisor) sharesKernel(hostSettings) bool { return true }

// RunsInProgram declares that the run function of [Spec.ConfigFile] starts etcd inside this program. The module embedded
// calls it through Config.HostFile, with an interface of its own. Keep its name, because that module can be older.
func (h *hostFile) RunsInProgram() {
	if custom, isCustom := h.supervisor.(customSupervisor); isCustom {
		h.supervisor = embeddedSupervisor{custom}
	}
}
