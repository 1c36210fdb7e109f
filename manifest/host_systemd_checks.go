package manifest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/access"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
	"github.com/etcdjoin/etcdjoin/version"
)

// searchPathMismatches gives each finding in systemd's search path its certainty. systemctl is true if the hooks are known
// to control this host's systemd.
func searchPathMismatches(u systemd.Unit, systemctl bool) (all []error) {
	kinds := map[findingKind]finding.Kind{unitMasked: finding.Repairable, dropInUncertain: finding.Doubtful}
	for _, f := range searchPathFindings(u) {
		all = append(all, finding.CertainIf(systemctl || f.kind != otherUnitFirst, finding.As(kinds[f.kind], f.err)))
	}
	return all
}

// mismatches returns the parts of an existing unit that only systemd can read, and the settings
// that this release may refuse.
func (e editedUnit) mismatches(systemctl bool, release version.Version) []error {
	u, reading, err := e.scan(nil)
	if err != nil { // the hooks report this error
		return nil
	}
	reading.Spec.view = u.view
	all := append(searchPathMismatches(u.service.Unit, systemctl), reading.Spec.hiddenDataMismatches()...)
	if u.unreadable != nil {
		err := fmt.Errorf("systemd runs etcd with other settings than those of %s, and they cannot be read: %w", e.unitFile, u.unreadable)
		all = append(all, err)
	}
	for _, f := range u.unresolved() {
		err := inFile(unresolvedFault(f), e.unitFile)
		joinDependsOnIt := slices.Contains(decisiveSettings, f.canonical())
		all = append(all, finding.CertainIf(joinDependsOnIt, err))
	}
	all = slices.Concat(all, u.unknownPathMismatches(), u.ignoredFileMismatches())
	if u.configPath != "" {
		all = append(all, configFileMismatches(u.configPath, release)...)
	}
	all = append(all, releaseMismatches(u.settings, e.unitFile, release)...)
	for _, s := range u.skipped {
		err := u.skippedFault(s)
		all = append(all, err)
	}
	for _, ref := range u.unsetInDataDirs() {
		err := reason.Advise(fmt.Errorf("%s: the path of etcd's data has %s, which no file sets, so it is read as empty", u.service.Command.File, ref),
			"if systemd has a value for it, write that value instead")
		all = append(all, finding.Doubt(err))
	}
	return all
}

// unknownPathMismatches returns the paths that are relative to an unknown directory.
func (u *unitScan) unknownPathMismatches() []error {
	return mapped(u.unknownPaths, func(p unknownPath) error { return finding.CertainIf(p.isDecisive(), p.err) })
}

// ignoredFileMismatches returns the environment files that systemd ignores. Such a file may set another data
// directory, so a correction after the join can cost the voter.
func (u *unitScan) ignoredFileMismatches() []error {
	return mapped(u.service.Ignored, func(f systemd.IgnoredFile) error {
		err := &SourceError{File: f.File, Line: f.Line, Rule: "EnvironmentFile=" + f.Value + " " + ignoredByPath}
		const hint = "correct the path, or delete that line if etcd does not need the file; " +
			"an existing member must keep its data-dir, and etcd exits if that file repeats a flag of ExecStart="
		return finding.CertainIf(f.Missing, reason.Advise(err, hint))
	})
}

// fixedUnitMismatches returns the mismatches for hooks that always write unitFile. They also refuse an add if
// systemd loads the unit from another file, because the written file would then have no effect.
func fixedUnitMismatches(unitFile string, systemctl bool) []error {
	u, hidden := findOnHost(unitFile)
	all := searchPathMismatches(u, systemctl)
	if hidden {
		all = append(all, otherUnitRuns(u.Entry, hostPath(unitFile)))
	}
	return all
}

// editedUnitFileMismatches is fixedUnitMismatches for [EditStart]. That hook edits only unitFile, so a drop-in
// that configures etcd also refuses an add.
func editedUnitFileMismatches(unitFile string) []error {
	all := fixedUnitMismatches(unitFile, false)
	if u, _, err := readUnit(os.DirFS("/"), systemd.Standalone(hostPath(unitFile))); err == nil {
		all = append(all, u.unknownPathMismatches()...)
	}
	if u, hidden := findOnHost(unitFile); !hidden {
		if err := checkDropIns(u.Enabled(os.DirFS("/")), unitFile); err != nil {
			all = append(all, err)
		}
	}
	return all
}

// findOnHost returns the unit that this host's systemd loads for unitFile. hidden is true if that
// unit has another file.
func findOnHost(unitFile string) (u systemd.Unit, hidden bool) {
	root := os.DirFS("/")
	named := hostPath(unitFile)
	u = systemd.Find(root, named)
	if u.Mask == named { // a mask is a mismatch of its own
		return u, false
	}
	return u, fspath.Real(root, u.File) != fspath.Real(root, named)
}

// hostPath returns the path of a file in os.DirFS("/").
func hostPath(file string) string {
	if abs, err := filepath.Abs(file); err == nil { // without a working directory, opening the file fails too
		file = abs
	}
	return fspath.InRoot(filepath.ToSlash(file))
}

// The following code deals with a unit of another name that starts etcd on the same data. Two supervisors would restart etcd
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

// grantsRights lists the options with which etcd can read more files than those of its user.
var grantsRights = strings.Fields("AmbientCapabilities DynamicUser PAMName")

// ownedDirs holds the options for directories that systemd gives to the unit's user at each start, and their parents.
var ownedDirs = map[string]string{"RuntimeDirectory": "/run", "StateDirectory": "/var/lib", "CacheDirectory": "/var/cache", "LogsDirectory": "/var/log"}

// checkReadsKeys finds a key that etcd's user certainly cannot read. This program often runs as root, so its own read shows nothing.
// It misses a key that the file's group can read, a data directory that the user cannot create, and the rights of a pod's user.
func (h *hostFile) checkReadsKeys(_ context.Context, c hookCall) (found error) {
	name := h.supervisor.launch(c.next).user
	uid, _, _ := Unit{User: name}.owner() // systemd may know a user that this program cannot look up
	for _, key := range c.next.keysInUse() {
		if path, visible := c.next.onHost(key); uid <= 0 || !visible || path != key {
			continue
		}
		if err := access.CheckRead(key, uid); err != nil {
			err = fmt.Errorf("etcd would exit, because its user %s cannot read the key %s: %w", name, key, err)
			found = finding.All(found, reason.Advise(err, "give that user access, for example with chown"))
		}
	}
	return finding.As(finding.Repairable, found)
}

// plainUser returns the unit's user; "" if etcd may get access to the keys in another way.
func (u *unitScan) plainUser(keys []string) string {
	if u.mayGrantRights() || slices.ContainsFunc(keys, u.mayChown) {
		return ""
	}
	return u.service.Value("User").Text
}

// mayGrantRights reports whether etcd may have capabilities, or run as another user than User=.
func (u *unitScan) mayGrantRights() bool {
	program, err := u.programOnHost()
	return err != nil || access.MayGainRights(program) || strings.ContainsAny(u.service.Command.Prefix, "+!") || u.hasOption(grantsRights)
}

// mayChown reports whether file may be in one of the unit's ownedDirs.
func (u *unitScan) mayChown(file string) bool {
	resolved := func(path string) string { return fspath.Real(u.root, path) }
	for option, parent := range ownedDirs {
		if len(u.service.Options(option)) > 0 && fspath.Below(resolved(file), resolved(parent)) {
			return true
		}
	}
	return false
}

// keysInUse returns the keys of the ports that have an https listener.
func (h hostSettings) keysInUse() (keys []string) {
	s := h.ports()
	if len(openport.Secure(slices.Concat(s.ListenClient, s.ListenClientHTTP))) > 0 {
		keys = append(keys, s.ClientTLS.KeyFile)
	}
	if len(openport.Secure(s.ListenPeer)) > 0 {
		keys = append(keys, s.PeerTLS.KeyFile)
	}
	return unique(filter(keys, func(key string) bool { return key != "" }))
}
