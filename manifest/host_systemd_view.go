package manifest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
	"github.com/etcdjoin/etcdjoin/version"
)

// A hostView is the host's own file system, with the mounts that a unit may add.
type hostView struct{ spec Spec }

func (v hostView) onHost(p string) (_ string, found bool) {
	onHost, err := v.spec.view.OnHost(p)
	if err != nil {
		return p, false
	}
	return onHost, true
}

func (v hostView) dataDir() DataDir {
	d, _ := dataDirOnHost(v.spec.view, DataDir{Dir: v.spec.DataDir, WALDir: v.spec.WALDir}) // hiddenData reports this error
	return d
}

func (v hostView) knowsDataDir() bool        { return v.dataDir().Dir != "" }
func (v hostView) account() Unit             { return v.spec.Unit }
func (hostView) isVariable(string) bool      { return false }
func (hostView) unknownFlags() []string      { return nil }
func (hostView) checkFilesAreMounted() error { return nil }

func (v hostView) checkMounts() error {
	if d := v.spec.dataDir(); d.Dir != "" && discardsData(v.spec.view, d) {
		return reason.Advise(fmt.Errorf("etcd would lose its data at each stop, because its unit makes %s temporary", d.Dir), hiddenDataAdvice)
	}
	return nil
}

// viewOfUnit returns the view of this host's unit at unitFile, as if planned were written. It is nil
// for an unreadable unit, which the hooks report.
func viewOfUnit(unitFile string, planned service) *systemd.View {
	root := plannedFS{os.DirFS("/"), planned}
	u, _ := openUnit(root, systemd.Find(root, hostPath(unitFile))) // a fault in the variables or the command leaves the view valid
	if u == nil {
		return nil
	}
	return u.view
}

// inUnit returns s with the view that the drop-ins give to its rendered unit at unitFile.
func (s Spec) inUnit(unitFile string) Spec {
	unit, _ := s.UnitFile() // the hooks report this error
	root := plannedFS{os.DirFS("/"), service{{hostPath(unitFile), unit, unitMode}}}
	s.view, s.workDir = nil, ""
	if u, _ := openUnit(root, systemd.Find(root, hostPath(unitFile))); u != nil { // as in viewOfUnit
		s.view = u.view
		s.workDir, _ = u.service.Absolute(".")
	}
	return s
}

// dataDirOfUnit returns the data directory with the host's paths. Relative paths begin at the unit's working directory.
func (s Spec) dataDirOfUnit() (DataDir, error) {
	d := s.dataDir()
	d.Dir, d.WALDir = s.inWorkDir(d.Dir), s.inWorkDir(d.WALDir)
	return dataDirOnHost(s.view, d)
}

// inWorkDir makes a relative path absolute if the unit's working directory is known.
func (s Spec) inWorkDir(dir string) string {
	if s.workDir == "" || dir == "" || path.IsAbs(dir) {
		return dir
	}
	return path.Join(s.workDir, dir)
}

// hiddenData returns the reason why the unit hides the data from this program; nil if it is visible.
func (s Spec) hiddenData() error {
	_, err := s.dataDirOfUnit()
	return err
}

const hiddenDataAdvice = "keep the data in one directory of the host, for example with StateDirectory="

// hiddenDataMismatches returns the warning for hidden data. A join works without access to the data.
func (s Spec) hiddenDataMismatches() []error {
	if err := s.hiddenData(); err != nil {
		err = reason.Advise(fmt.Errorf("etcd's data cannot be checked or archived: %w", err), hiddenDataAdvice)
		return []error{finding.Doubt(err)}
	}
	return nil
}

// checkFounderSeesData refuses a founding with hidden data, because that data may hold a cluster already.
func (s Spec) checkFounderSeesData() error {
	if err := s.hiddenData(); err != nil {
		return reason.Advise(fmt.Errorf("cannot check whether this host has data: %w. No cluster was founded", err), hiddenDataAdvice)
	}
	return nil
}

// version returns the release of the program that the unit starts.
func (e editedUnit) version(ctx context.Context) (version.Version, error) {
	u, _, err := e.scan(nil)
	if err != nil {
		return version.Version{}, err
	}
	program, err := u.programOnHost()
	if err != nil {
		return version.Version{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, versionWithin)
	defer cancel()
	return (&Process{Program: program}).Version(ctx)
}

// programOnHost returns the host's path of the program that the unit starts.
func (u *unitScan) programOnHost() (string, error) {
	program, err := u.view.OnHost(u.command[0].Text)
	if err != nil {
		return "", err
	}
	if root := u.service.OwnRoot().Text; root != "" && !path.IsAbs(program) {
		return "", fmt.Errorf("only systemd can look up %s in %s", program, root)
	}
	return program, nil
}

// dataDirOnHost returns etcd's data directory d with the host's paths. After an error the result is zero.
func dataDirOnHost(v *systemd.View, d DataDir) (onHost DataDir, err error) {
	if v == nil || d.Dir == "" {
		return d, nil
	}
	if onHost.Dir, err = v.OnHost(d.Dir); err != nil {
		return DataDir{}, err
	}
	if onHost.WALDir, err = v.OnHost(d.WALDir); err != nil {
		return DataDir{}, err
	}
	for _, part := range []string{"member/wal", "member/snap/db"} {
		actual, err := v.OnHost(path.Join(d.Dir, part))
		if err != nil {
			return DataDir{}, err
		}
		if len(actual) <= fspath.MaxLength && !v.SameOnHost(actual, path.Join(onHost.Dir, part)) {
			return DataDir{}, fmt.Errorf("the host has no directory with all of %s, because the unit takes %s from %s", d.Dir, part, actual)
		}
	}
	return onHost, nil
}

// discardsData reports whether a stop of the service deletes both the log and the database of etcd's data directory d.
func discardsData(v *systemd.View, d DataDir) bool {
	wal := cmp.Or(d.WALDir, path.Join(d.Dir, "member/wal"))
	return v.IsTemporary(wal) && v.IsTemporary(path.Join(d.Dir, "member/snap/db"))
}
