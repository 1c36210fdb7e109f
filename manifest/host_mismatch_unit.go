package manifest

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// mismatches reports what systemd's search path has besides the unit: a mask, drop-ins that may apply later, or
// another unit that runs instead. systemctl is true if the hooks are known to control this host's systemd.
func (u installedUnit) mismatches(systemctl bool) (all []mismatch) {
	if u.mask != "" {
		args := filepath.Base(u.mask)
		if strings.HasPrefix(u.mask, "run/") {
			args = "--runtime " + args
		}
		err := fmt.Errorf("/%s masks the unit, so systemd cannot start etcd. Next: run systemctl unmask %s", u.mask, args)
		all = append(all, mismatch{err, refusesTakeover})
	}
	for _, file := range u.uncertain {
		err := fmt.Errorf("/%s is not read, but systemd may apply it once the linked unit is enabled with its alias. "+
			"Next: move it to %s.d", file, u.name())
		all = append(all, mismatch{err, onlyWarns})
	}
	if u.rival != "" {
		all = append(all, mismatch{otherUnitRuns(u.rival, u.entry), refusesAddIf(systemctl)})
	}
	return all
}

func otherUnitRuns(runs, instead string) error {
	return fmt.Errorf("systemd runs /%s instead of /%s. "+
		"Next: use the first of these files, or remove it and run systemctl daemon-reload", runs, instead)
}

// mismatches returns the parts of an existing unit that only systemd can read.
func (e editedUnit) mismatches(systemctl bool) []mismatch {
	u, reading, err := e.scan(nil)
	if err != nil { // the hooks report this error
		return nil
	}
	reading.Spec.view = u.view
	all := append(u.unit.mismatches(systemctl), reading.Spec.hiddenDataMismatches()...)
	if u.unreadable != nil {
		err := fmt.Errorf("systemd runs etcd with other settings than those of %s, and they cannot be read: %w", e.unitFile, u.unreadable)
		all = append(all, mismatch{err, refusesAdd})
	}
	for _, f := range u.unresolved() {
		err := inFile(u.locate(unresolvedFault(f)), e.unitFile)
		joinDependsOnIt := slices.Contains(decisiveSettings, f.canonical())
		all = append(all, mismatch{err, refusesAddIf(joinDependsOnIt)})
	}
	for _, s := range u.skipped {
		err := inFile(fault(s.Line, "%s %s", s.What, s.Why), e.unitFile)
		all = append(all, mismatch{err, refusesAdd})
	}
	for _, ref := range u.unsetInDataDirs() {
		err := fmt.Errorf("%s: the path of etcd's data has %s, which no file sets, so it is read as empty. "+
			"Next: if systemd has a value for it, write that value instead", e.unitFile, ref)
		all = append(all, mismatch{err, onlyWarns})
	}
	return all
}

// fixedUnitMismatches returns the finder for hooks that always write unitFile. It also refuses an add if
// systemd loads the unit from another file, because the written file would then have no effect.
func fixedUnitMismatches(unitFile string, systemctl bool) mismatchFinder {
	return func() []mismatch {
		u, hidden := findOnHost(unitFile)
		all := u.mismatches(systemctl)
		if hidden {
			all = append(all, mismatch{otherUnitRuns(u.entry, hostPath(unitFile)), refusesAdd})
		}
		return all
	}
}

// editedUnitFileMismatches is fixedUnitMismatches for [EditStart]. That hook edits only unitFile, so a drop-in
// that configures etcd also refuses an add.
func editedUnitFileMismatches(unitFile string) mismatchFinder {
	return func() []mismatch {
		all := fixedUnitMismatches(unitFile, false)()
		if u, hidden := findOnHost(unitFile); !hidden {
			if err := checkDropIns(u.enabled(os.DirFS("/")), unitFile); err != nil {
				all = append(all, mismatch{err, refusesAdd})
			}
		}
		return all
	}
}

// findOnHost returns the unit that this host's systemd loads for unitFile. hidden is true if that
// unit has another file.
func findOnHost(unitFile string) (u installedUnit, hidden bool) {
	root := os.DirFS("/")
	named := hostPath(unitFile)
	u = findUnit(root, named)
	if u.mask == named { // a mask is a mismatch of its own
		return u, false
	}
	return u, realPath(root, u.file) != realPath(root, named)
}

// hostPath returns the path of a file in os.DirFS("/").
func hostPath(file string) string {
	abs, _ := filepath.Abs(file) // without a working directory, opening the file fails too
	return inRoot(filepath.ToSlash(cmp.Or(abs, file)))
}
