package manifest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
	"github.com/etcdjoin/etcdjoin/version"
)

// unitMode is world-readable, because systemd warns otherwise.
const unitMode = 0o644

// A renderedUnit is a unit and an environment file that the start hook renders from a Spec. The latter is the main file.
type renderedUnit struct {
	renderedFile
	unitFile string
}

func (s Spec) renderedUnit(unitFile string) renderedUnit {
	at := location{Environment, cmp.Or(s.Unit.EnvironmentFile, defaultEnvironmentFile)}
	return renderedUnit{renderedFile{location: at, spec: s}, unitFile}
}

func (r renderedUnit) withSpec(s Spec) rendering { return s.renderedUnit(r.unitFile) }

func (r renderedUnit) filesFor(ctx context.Context, c hookCall) (service, error) {
	files, err := r.renderedFile.filesFor(ctx, c)
	if err != nil {
		return nil, err
	}
	unit, err := r.spec.UnitFile()
	return append(files, managedFile{r.unitFile, unit, unitMode}), err
}

func (r renderedUnit) preview(files service) (hostSettings, error) {
	settings, err := r.renderedFile.preview(files)
	if !settings.known() {
		return settings, err
	}
	settings.spec.workDir = r.spec.workDir
	return withDropIns(r.unitFile, files, settings)
}

func (r renderedUnit) missingDir() string {
	if missing := firstMissing(r.path); missing != r.path {
		return missing
	}
	return ""
}

// writtenByHooks reads the environment file that the unit names, because the Spec may name a new one.
func (r renderedUnit) writtenByHooks() bool {
	unit, _ := location{SystemdUnit, r.unitFile}.bytes() // an unreadable unit counts as another tool's
	env := renderedFile{location: location{Environment, environmentFileOf(r.unitFile)}}
	return bytes.Contains(unit, []byte(unitSignature)) && env.writtenByHooks()
}

// environmentFileOf returns the first environment file of a unit, or "" if it is unknown.
func environmentFileOf(unitFile string) string {
	return systemd.FirstEnvFile(os.DirFS(filepath.Dir(unitFile)), filepath.Base(unitFile))
}

func (r renderedUnit) displacedFiles() []displacedFile {
	const fix = "make sure that the unit's name is this member's own, and set Unit.EnvironmentFile to another path"
	unit := r.displacedUnit()                      // it may read other files than r.path
	text, _ := location{SystemdUnit, unit}.bytes() // a file that cannot be read cannot be replaced either
	return []displacedFile{
		{path: r.path, load: r.load, fix: fix, foreign: r.lacksMemberID(r.path), overwritten: true, mayBeShared: true},
		{
			path: unit, load: editedUnit{unit}.load, fix: otherName, mayBeShared: true,
			foreign:     len(text) > 0 && !bytes.Contains(text, []byte(unitSignature)),
			overwritten: hostPath(unit) == hostPath(r.unitFile),
			options:     func() []string { return r.droppedOptions(text) },
		},
	}
}

// replacedOptions are those that the rendered unit has too, or that only describe how the former one starts etcd.
var replacedOptions = strings.Fields(`Description Documentation After Before Wants Conflicts StartLimitInterval StartLimitIntervalSec
	StartLimitBurst Type NotifyAccess ExecStart EnvironmentFile WorkingDirectory User Group PermissionsStartOnly Restart RestartSec
	TimeoutSec TimeoutStartSec LimitNOFILE WantedBy Alias`)

var (
	unitOption = regexp.MustCompile(`(?m)^[ \t]*([A-Z][A-Za-z]*[a-z][A-Za-z]*)[ \t]*=(.*)`)
	// etcdVariable matches the variables that droppedSettings compares.
	etcdVariable = regexp.MustCompile(`\b(ETCD_\w+|DAEMON_ARGS)=\S*`)
)

// droppedOptions returns the options in the text of another tool's unit that neither r nor a drop-in has, such as a
// filter of addresses or the wait for a disk.
func (r renderedUnit) droppedOptions(text []byte) (names []string) {
	kept := slices.Clone(replacedOptions)
	unit, _ := findOnHost(r.unitFile)
	for _, name := range unit.DropIns(os.DirFS("/")) {
		dropIn, _ := systemd.ReadFile(os.DirFS("/"), name) // a start warns of an unreadable drop-in
		kept = append(kept, mapped(unitOption.FindAllSubmatch(dropIn, -1), func(match [][]byte) string { return string(match[1]) })...)
	}
	for _, match := range unitOption.FindAllStringSubmatch(string(text), -1) {
		onlyForEtcd := match[1] == "Environment" && !strings.Contains(etcdVariable.ReplaceAllString(match[2], ""), "=")
		if !onlyForEtcd && !slices.Contains(kept, match[1]) {
			names = append(names, match[1]+"= (copy it into a drop-in)")
		}
	}
	return unique(names)
}

// displacedUnit returns the unit that systemd runs now under the name of r's unit. That can be the unit of a package.
func (r renderedUnit) displacedUnit() string {
	unit := "/" + hostPath(r.unitFile)
	if slices.Contains(systemd.SearchPath, path.Dir(hostPath(unit))) {
		unit = "/" + cmp.Or(systemd.Find(os.DirFS("/"), filepath.Base(unit)).Rival, hostPath(unit))
	}
	return unit
}

func (r renderedUnit) supervised() []hostSettings {
	all := settingsFrom(editedUnit{r.displacedUnit()}.load)
	if r.writtenByHooks() && !all[0].known() { // the hooks accept units that Read refuses, as for a program with another name
		all = append(all, settingsFrom(location{Environment, environmentFileOf(r.unitFile)}.load)...)
	}
	return all
}

func (r renderedUnit) otherRelease(ctx context.Context, now hostSettings) (_ version.Version, differs bool) {
	requested := cmp.Or(r.spec.Unit.Program, defaultProgram)
	if program := cmp.Or(now.spec.Unit.Program, requested); program != requested {
		return releaseOf(ctx, &Process{Program: program}), true
	}
	return version.Version{}, false
}

func (r renderedUnit) changedUnit() string {
	unit, renderErr := r.spec.UnitFile()
	now, err := location{SystemdUnit, r.unitFile}.bytes()
	if renderErr == nil && err == nil && !bytes.Equal(now, unit) {
		return r.unitFile
	}
	return ""
}

// withDropIns returns the settings of a rendered unit after its drop-ins are applied. It refuses
// drop-ins that would start another member.
func withDropIns(unitFile string, files service, rendered hostSettings) (hostSettings, error) {
	unitFile, err := filepath.Abs(unitFile)
	unit, hidden := findOnHost(unitFile)
	dropIns := unit.DropIns(os.DirFS("/"))
	if err != nil || len(dropIns) == 0 || hidden {
		return rendered, err
	}
	envFile, renderedUnit := files[0], files[1]
	planned := service{envFile, {"/" + unit.File, renderedUnit.data, unitMode}}
	view := viewOfUnit(unitFile, planned)
	rendered.spec.view = view
	reading, err := ReadUnit(plannedFS{os.DirFS("/"), planned}, unitFile)
	if err != nil {
		rendered.doubts = fmt.Errorf("cannot check the drop-ins of the unit: %w", err)
		return rendered, nil
	}
	merged := hostSettings{spec: reading.Spec, memberID: rendered.memberID}
	for _, u := range reading.Unplaced {
		if u.Why == ignoredByPath {
			merged.doubts = finding.All(merged.doubts, fmt.Errorf("in a drop-in of %s, %s %s", unitFile, u.What, u.Why))
		}
	}
	merged.spec.view = view
	faults, doubts := checkOverrides(unitFile, rendered.spec, merged.spec)
	if merged.doubts = finding.All(merged.doubts, doubts); len(faults) > 0 {
		return merged, fmt.Errorf("with the drop-ins /%s: %w", strings.Join(dropIns, ", /"), faults)
	}
	return merged, nil
}

// checkOverrides compares the rendered settings with those after the drop-ins are merged. It returns the
// overrides that would start another member, and as doubts those that can defeat the seal or the check of the data.
func checkOverrides(unitFile string, rendered, merged Spec) (faults Faults, doubts error) {
	checkMembershipSettings(merged.Settings, merged.InitialCluster, &faults)
	for _, name := range []string{"name", advertisePeer, "initial-cluster-state", "initial-cluster", "data-dir", "wal-dir"} {
		want, got := rendered.get(name), merged.get(name)
		if got == want {
			continue
		}
		switch name {
		case advertisePeer, "initial-cluster-state":
			faults.add(fieldName(name), "must be %s, not %s", want, cmp.Or(got, "unset"))
		default:
			doubts = finding.All(doubts, reason.Advise(fmt.Errorf("a drop-in of %s overrides %s, so the protection against lost data may fail", unitFile, name),
				"set it only in the Spec"))
		}
	}
	return faults, doubts
}

// checkProgramAndOwner returns an error if this host lacks the program, the user or the group of u. The program counts
// only with the default Runner, because another Runner may start etcd in another way, as in a test.
func (u Unit) checkProgramAndOwner(run Runner) error {
	if _, err := exec.LookPath(cmp.Or(u.Program, defaultProgram)); err != nil && run.isDefault() {
		return err
	}
	_, _, err := u.owner()
	return err
}

// createDataDirs creates the missing directories in which etcd writes, for the unit's user. etcd
// creates WALDir by a rename, so it needs the parent. A failure is a warning, because a drop-in
// may create the user or the directory.
func (s Spec) createDataDirs(ctx context.Context) {
	d := s.dataDir()
	walParent := filepath.Dir(filepath.Clean(d.WALDir))
	dirs := filter([]string{filepath.Clean(d.Dir), walParent}, filepath.IsAbs)
	slices.Sort(dirs) // the outer one first, because a missing parent is created for this program's user
	for _, dir := range dirs {
		if err := s.Unit.createDir(dir); err != nil {
			hostfile.Warnf(ctx, "cannot create %s for etcd: %w", dir, err)
		}
	}
}

// createDir creates a private directory, unless it exists. It renames a finished directory, so that
// a crash leaves none with the wrong owner.
func (u Unit) createDir(dir string) error {
	if _, err := os.Lstat(dir); !errors.Is(err, os.ErrNotExist) {
		return nil
	}
	uid, gid, err := u.owner()
	if err != nil {
		return err
	}
	if err := createPublicDir(filepath.Dir(dir)); err != nil {
		return err
	}
	temporary, err := os.MkdirTemp(filepath.Dir(dir), "."+filepath.Base(dir))
	if err != nil {
		return err
	}
	defer os.Remove(temporary) //nolint:errcheck // it is gone after the rename
	if err := os.Lchown(temporary, uid, gid); err != nil {
		return err
	}
	if err := os.Rename(temporary, dir); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(dir))
}

// createPublicDir creates dir and its missing parents with mode 0755, regardless of the umask,
// because etcd's user must pass through them.
func createPublicDir(dir string) error {
	parent := filepath.Dir(dir)
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) || parent == dir {
		return err
	}
	if err := createPublicDir(parent); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return errors.Join(os.Chmod(dir, 0o755), atomicfile.SyncDir(parent))
}

// owner returns the IDs of User and Group, which may be names or numbers; -1 for an unset one.
func (u Unit) owner() (uid, gid int, err error) {
	userID, groupID := cmp.Or(u.User, "-1"), cmp.Or(u.Group, "-1")
	if found, err := user.Lookup(u.User); err == nil {
		userID, groupID = found.Uid, cmp.Or(u.Group, found.Gid)
	}
	if found, err := user.LookupGroup(u.Group); err == nil {
		groupID = found.Gid
	}
	if uid, err = strconv.Atoi(userID); err != nil {
		return 0, 0, fmt.Errorf("this host has no user %s (Unit.User)", u.User)
	}
	if gid, err = strconv.Atoi(groupID); err != nil {
		return 0, 0, fmt.Errorf("this host has no group %s (Unit.Group)", u.Group)
	}
	return uid, gid, nil
}

// firstMissing returns the outermost missing directory of path, or path if its directory exists.
func firstMissing(path string) string {
	if _, err := os.Stat(filepath.Dir(path)); errors.Is(err, os.ErrNotExist) && filepath.Dir(path) != path {
		return firstMissing(filepath.Dir(path))
	}
	return path
}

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
