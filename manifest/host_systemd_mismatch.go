package manifest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/etcdjoin/etcdjoin/internal/reason"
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
