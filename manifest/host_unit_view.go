package manifest

import (
	"context"
	"fmt"
	"os"
	"path"

	"github.com/etcdjoin/etcdjoin/version"
)

// viewOfUnit returns the view of this host's unit at unitFile, as if planned were written. It is nil
// for an unreadable unit, which the hooks report.
func viewOfUnit(unitFile string, planned service) *unitView {
	u, _ := openUnit(plannedFS{os.DirFS("/"), planned}, hostPath(unitFile))
	if u == nil {
		return nil
	}
	return u.view
}

// inUnit returns s with the view that the drop-ins give to its rendered unit at unitFile.
func (s Spec) inUnit(unitFile string) Spec {
	unit, _ := s.UnitFile() // the hooks report this error
	s.view = viewOfUnit(unitFile, service{{hostPath(unitFile), unit, unitMode}})
	return s
}

// load returns the settings in the file, with the view of its unit.
func (r renderedFile) load() (hostSettings, error) {
	settings, err := r.location.load()
	settings.spec.view = r.spec.view
	return settings, err
}

// hiddenData returns the reason why the unit hides the data from this program; nil if it is visible.
func (s Spec) hiddenData() error {
	_, err := s.view.dataDir(s.dataDir())
	return err
}

const hiddenDataAdvice = "Next: keep the data in one directory of the host, for example with StateDirectory="

// hiddenDataMismatches returns the warning for hidden data. A join works without access to the data.
func (s Spec) hiddenDataMismatches() []mismatch {
	if err := s.hiddenData(); err != nil {
		err = fmt.Errorf("etcd's data cannot be checked or archived: %w. %s", err, hiddenDataAdvice)
		return []mismatch{{err, onlyWarns}}
	}
	return nil
}

// checkFounderSeesData refuses a founding with hidden data, because that data may hold a cluster already.
func (s Spec) checkFounderSeesData() error {
	if err := s.hiddenData(); err != nil {
		return fmt.Errorf("cannot check whether this host has data: %w. No cluster was founded. %s", err, hiddenDataAdvice)
	}
	return nil
}

// version returns the release of the program that the unit starts.
func (e editedUnit) version(ctx context.Context) (version.Version, error) {
	u, _, err := e.scan(nil)
	if err != nil {
		return version.Version{}, err
	}
	program, err := u.view.onHost(u.command[0].text)
	if err != nil {
		return version.Version{}, err
	}
	if root := u.ownRoot(); root != "" && !path.IsAbs(program) {
		return version.Version{}, fmt.Errorf("only systemd can look up %s in %s", program, root)
	}
	return (&Process{Program: program}).Version(ctx)
}
