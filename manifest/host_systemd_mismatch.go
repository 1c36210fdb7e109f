package manifest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
	"github.com/etcdjoin/etcdjoin/version"
)

// searchPathMismatches gives each finding in systemd's search path its effect. systemctl is true if the hooks are known
// to control this host's systemd.
func searchPathMismatches(u systemd.Unit, systemctl bool) (all []mismatch) {
	effects := map[findingKind]effect{unitMasked: refusesSuccession, dropInUncertain: onlyWarns, otherUnitFirst: refusesAddIf(systemctl)}
	for _, f := range searchPathFindings(u) {
		all = append(all, mismatch{f.err, effects[f.kind]})
	}
	return all
}

// mismatches returns the parts of an existing unit that only systemd can read, and the settings
// that this release may refuse.
func (e editedUnit) mismatches(systemctl bool, release version.Version) []mismatch {
	u, reading, err := e.scan(nil)
	if err != nil { // the hooks report this error
		return nil
	}
	reading.Spec.view = u.view
	all := append(searchPathMismatches(u.service.Unit, systemctl), reading.Spec.hiddenDataMismatches()...)
	if u.unreadable != nil {
		err := fmt.Errorf("systemd runs etcd with other settings than those of %s, and they cannot be read: %w", e.unitFile, u.unreadable)
		all = append(all, mismatch{err, refusesAdd})
	}
	for _, f := range u.unresolved() {
		err := inFile(unresolvedFault(f), e.unitFile)
		joinDependsOnIt := slices.Contains(decisiveSettings, f.canonical())
		all = append(all, mismatch{err, refusesAddIf(joinDependsOnIt)})
	}
	all = slices.Concat(all, u.unknownPathMismatches(), u.ignoredFileMismatches())
	if u.configPath != "" {
		all = append(all, configFileMismatches(u.configPath, release)...)
	}
	all = append(all, releaseMismatches(u.settings, e.unitFile, release)...)
	for _, s := range u.skipped {
		err := u.skippedFault(s)
		all = append(all, mismatch{err, refusesAdd})
	}
	for _, ref := range u.unsetInDataDirs() {
		err := reason.Advise(fmt.Errorf("%s: the path of etcd's data has %s, which no file sets, so it is read as empty", u.service.Command.File, ref),
			"if systemd has a value for it, write that value instead")
		all = append(all, mismatch{err, onlyWarns})
	}
	return all
}

// unknownPathMismatches returns the paths that are relative to an unknown directory.
func (u *unitScan) unknownPathMismatches() []mismatch {
	return mapped(u.unknownPaths, func(p unknownPath) mismatch { return mismatch{p.err, refusesAddIf(p.isDecisive())} })
}

// ignoredFileMismatches returns the environment files that systemd ignores. Such a file may set another data
// directory, so a correction after the join can cost the voter.
func (u *unitScan) ignoredFileMismatches() []mismatch {
	return mapped(u.service.Ignored, func(f systemd.IgnoredFile) mismatch {
		err := &SourceError{File: f.File, Line: f.Line, Rule: "EnvironmentFile=" + f.Value + " " + ignoredByPath}
		const hint = "correct the path, or delete that line if etcd does not need the file; " +
			"an existing member must keep its data-dir, and etcd exits if that file repeats a flag of ExecStart="
		return mismatch{reason.Advise(err, hint), refusesAddIf(f.Missing)}
	})
}

// fixedUnitMismatches returns the mismatches for hooks that always write unitFile. They also refuse an add if
// systemd loads the unit from another file, because the written file would then have no effect.
func fixedUnitMismatches(unitFile string, systemctl bool) []mismatch {
	u, hidden := findOnHost(unitFile)
	all := searchPathMismatches(u, systemctl)
	if hidden {
		all = append(all, mismatch{otherUnitRuns(u.Entry, hostPath(unitFile)), refusesAdd})
	}
	return all
}

// editedUnitFileMismatches is fixedUnitMismatches for [EditStart]. That hook edits only unitFile, so a drop-in
// that configures etcd also refuses an add.
func editedUnitFileMismatches(unitFile string) []mismatch {
	all := fixedUnitMismatches(unitFile, false)
	if u, _, err := readUnit(os.DirFS("/"), systemd.Standalone(hostPath(unitFile))); err == nil {
		all = append(all, u.unknownPathMismatches()...)
	}
	if u, hidden := findOnHost(unitFile); !hidden {
		if err := checkDropIns(u.Enabled(os.DirFS("/")), unitFile); err != nil {
			all = append(all, mismatch{err, refusesAdd})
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
