package manifest

import (
	"bytes"
	"context"
	"fmt"
	"path"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
)

// This file deals with a unit of another name that starts etcd on the same data. Two supervisors would restart etcd
// endlessly after a boot, and a seal in one unit does not protect the other.

// An otherUnit is such a unit. The zero value means that there is none.
type otherUnit struct {
	path     string
	settings hostSettings
	alone    bool // the hooks' own unit is not enabled
}

// otherUnit returns an enabled unit that starts etcd on the data. It ignores a unit that starts a script, because that
// may be a backup with etcd's environment file. It also ignores a unit that needs a file on a remote mount which etcd's
// own files do not need, because that mount may hang.
func (s systemdSupervisor) otherUnit() (other otherUnit) {
	own := hostPath(s.unitFile)
	root := datadir.Dir(s.data).WithoutRemoteMounts(append([]string{own, hostPath(s.at.path)}, systemd.SearchPath...)...)
	ownIsEnabled := false
	for _, u := range systemd.EnabledServices(root) {
		if u.Name() == path.Base(own) || fspath.Real(root, u.File) == fspath.Real(root, own) {
			ownIsEnabled = true
			continue
		}
		if text, _ := systemd.ReadFile(root, u.File); !bytes.Contains(text, []byte("etcd")) { // saves the time to parse it
			continue
		}
		now, _, _ := editedUnit{"/" + u.Entry}.readIn(root) // an unreadable unit names no data
		if s.data.Dir != "" && now.dataDir().Dir != "" && now.dataDir().database() == s.data.database() && !mayWrapEtcd(now.spec.Unit.Program) {
			other.path, other.settings = "/"+u.Entry, now
		}
	}
	other.alone = other.path != "" && !ownIsEnabled
	return other
}

func (o otherUnit) err() error {
	return reason.Advise(fmt.Errorf("the enabled unit %s also starts etcd on this data", o.path),
		"to keep that unit, pass its path to manifest.ExistingUnit; otherwise disable it, as in \"Taking over a running cluster\" in docs/usage.md")
}

func (s systemdSupervisor) otherUnitMismatches() []error {
	if other := s.otherUnit(); other.path != "" {
		return []error{other.err()}
	}
	return nil
}

// startUnlessOther writes the files and calls run, unless only the other unit supervises this member.
// It then starts that unit, if the member has run before.
func (s systemdSupervisor) startUnlessOther(ctx context.Context, c hookCall, run func(context.Context, bool) error) error {
	if other := s.otherUnit(); other.alone && c.Resumes {
		if err := other.settings.checkNoNewCluster("the service " + other.path); err != nil {
			return err
		}
		return s.runner.systemctl(ctx, "start", "--no-block", path.Base(other.path))
	}
	return c.files.start(ctx, run)
}

func (s systemdSupervisor) checkSeal() error {
	switch other := s.otherUnit(); {
	case other.path != "" && !other.settings.isSealed():
		return reason.Advise(fmt.Errorf("%w, and is not sealed", reason.WithoutAdvice(other.err())), reason.Hint(other.err()))
	case other.alone && !exists(s.unitFile): // the unit's name is mistyped, so later calls would not reach etcd
		return reason.Within(hostfile.ErrUnsafeStart, reason.Advise(
			fmt.Errorf("%s does not exist, and the enabled unit %s starts etcd on this data", s.unitFile, other.path), "name that unit instead"))
	}
	return nil
}

// checkServer returns an error if a process holds the database while the unit has none. That finds a container, a pod, a
// script or a disabled unit, which otherUnit misses.
func (s systemdSupervisor) checkServer(ctx context.Context, database string) error {
	if !locked(database) {
		return nil
	}
	state, _ := unitState(ctx, s.unitFile)          // an unknown state is no evidence
	if !state.HasNoProcess() || !locked(database) { // the unit's server may have ended in the meantime
		return nil
	}
	return reason.Advise(fmt.Errorf("etcd runs, but %s has not started it, so another supervisor can restart it without the seal", s.unitFile),
		"find that supervisor with systemctl status $(pidof etcd), and follow \"Taking over a running cluster\" in docs/usage.md")
}
