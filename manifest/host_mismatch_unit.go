package manifest

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// mismatches returns the effects of the search path that the hooks cannot follow. systemctl is
// true if the hooks are known to control this host's systemd.
func (u installedUnit) mismatches(systemctl bool) (all []mismatch) {
	if u.mask != "" {
		unmask := only(strings.HasPrefix(u.mask, "run/"), "--runtime ") + filepath.Base(u.mask)
		all = append(all, mismatch{fmt.Errorf("/%s masks the unit, so systemd cannot start etcd. Next: run systemctl unmask %s", u.mask, unmask), refusesTakeover})
	}
	for _, file := range u.uncertain {
		all = append(all, mismatch{err: fmt.Errorf("/%s is not read, but systemd may apply it once the linked unit is enabled with its alias. Next: move it to %s.d", file, u.name())})
	}
	if u.rival != "" {
		all = append(all, mismatch{otherUnitRuns(u.rival, u.entry), refusesAddIf(systemctl)})
	}
	return all
}

func otherUnitRuns(runs, instead string) error {
	return fmt.Errorf("systemd runs /%s instead of /%s. Next: use the first of these files, or remove it and run systemctl daemon-reload", runs, instead)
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
		all = append(all, mismatch{fmt.Errorf("systemd runs etcd with other settings than those of %s, and they cannot be read: %w", e.unitFile, u.unreadable), refusesAdd})
	}
	for _, f := range u.unresolved() {
		all = append(all, mismatch{inFile(u.locate(unresolvedFault(f)), e.unitFile), refusesAddIf(slices.Contains(decisiveSettings, f.canonical()))})
	}
	for _, s := range u.skipped {
		all = append(all, mismatch{inFile(fault(s.Line, "%s %s", s.What, s.Why), e.unitFile), refusesAdd})
	}
	for _, ref := range u.unsetInDataDirs() {
		all = append(all, mismatch{err: fmt.Errorf("%s: the path of etcd's data has %s, which no file sets, so it is read as empty. Next: if systemd has a value for it, write that value instead", e.unitFile, ref)})
	}
	return all
}

// fixedUnitMismatches returns the finder for a unit whose hooks write only unitFile, and so cannot
// follow a unit that hides it.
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

// editedUnitFileMismatches is fixedUnitMismatches for [EditStart], which reads no drop-ins.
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
	root, named := os.DirFS("/"), hostPath(unitFile)
	u = findUnit(root, named)
	return u, u.mask != named && realPath(root, u.file) != realPath(root, named)
}

// hostPath returns the path of a file in os.DirFS("/").
func hostPath(file string) string {
	abs, _ := filepath.Abs(file) // without a working directory, opening the file fails too
	return inRoot(filepath.ToSlash(cmp.Or(abs, file)))
}
