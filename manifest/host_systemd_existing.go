package manifest

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
	"github.com/etcdjoin/etcdjoin/manifest/internal/textfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// ExistingUnit is like [ExistingPod] for the systemd service at unitFile, such as
// /lib/systemd/system/etcd.service of Debian's package. A nil run means [Exec].
//
// It reads the service like [ReadUnit]. Start changes each setting in the file that sets it: the
// unit, a drop-in, an environment file or etcd's --config-file. If the service has an environment
// file, new settings and overrides of Environment= are written there. Stop stops and disables the
// service, and keeps the link of a linked unit. In a Restart, the service stays enabled.
// ServerVersion is the output of etcd --version, and
// zero if that fails or takes 10 seconds. If the unit starts a script, that script must pass this flag on.
//
// DataDir has the host's paths, which BindPaths= or RootDirectory= may change. If the unit hides the
// data, as PrivateTmp= or RootImage= can, DataDir reports an unknown state and the hooks warn.
//
// MayAdd refuses a new member if the path of the data depends on a value that only systemd can look
// up, or if systemd runs a unit that cannot be read. Start and Stop only warn of that, and all three
// warn of a masked unit, and of a setting on which the installed release exits.
func ExistingUnit(ctx context.Context, unitFile string, run Runner) (member.Config, error) {
	unitFile, err := filepath.Abs(unitFile)
	if err != nil {
		return member.Config{}, err
	}
	found, _ := findOnHost(unitFile)
	name := found.Name()
	if strings.HasSuffix(name, "@.service") {
		const rule = "is a template, which other instances share: give etcd a unit of its own"
		return member.Config{}, &SourceError{File: unitFile, Rule: rule}
	}
	unit := editedUnit{unitFile}
	settings, at, err := unit.readWith(nil)
	if err != nil {
		return member.Config{}, err
	}
	service := existingService{systemdSupervisor: systemdSupervisor{at, unitFile, run, settings.dataDir()}, entry: "/" + found.Entry, name: name}
	service.installed, service.installedErr = unit.version(ctx)
	h := &hostFile{location: at, cycler: noCycles{}, supervisor: service, content: unit}
	config := h.config(settings.spec, settings.dataDir(), settings.knowsDataDir())
	config.ServerVersion = service.installed
	return config, ctx.Err()
}

// An editedUnit is an existing service with all the files that configure its etcd.
type editedUnit struct{ unitFile string }

// plannedFS is the host's file system with files that are not written yet.
type plannedFS struct {
	fs.FS
	planned service
}

var _ systemd.PlannedFS = plannedFS{}

func (p plannedFS) Planned(name string) (data []byte, found bool) {
	for _, f := range p.planned {
		if fspath.InRoot(f.path) == fspath.InRoot(name) {
			return f.data, true
		}
	}
	return nil, false
}

func (p plannedFS) ReadLink(name string) (string, error)   { return fs.ReadLink(p.FS, name) }
func (p plannedFS) Lstat(name string) (fs.FileInfo, error) { return fs.Lstat(p.FS, name) }

// Without these two methods, package fs would open the file, and wait forever if it is a named pipe.

func (p plannedFS) Stat(name string) (fs.FileInfo, error)      { return fs.Stat(p.FS, name) }
func (p plannedFS) ReadDir(name string) ([]fs.DirEntry, error) { return fs.ReadDir(p.FS, name) }

// scan reads the unit as if planned were written and the unit were enabled, as the Start hook does.
// If that fails for a file that the search path adds, it reads the named unit alone, so that a
// member can still restart and leave.
func (e editedUnit) scan(planned service) (*unitScan, Reading, error) {
	return e.scanIn(plannedFS{os.DirFS("/"), planned})
}

func (e editedUnit) scanIn(root fs.FS) (*unitScan, Reading, error) {
	found := systemd.Find(root, fspath.InRoot(e.unitFile)).Enabled(root)
	u, reading, err := readUnit(root, found)
	if err == nil {
		return u, reading, nil
	}
	named := systemd.Standalone(fspath.InRoot(e.unitFile))
	named.Mask = found.Mask
	u, reading, namedErr := readUnit(root, named)
	if namedErr != nil {
		return nil, Reading{}, err
	}
	u.unreadable = err
	return u, reading, nil
}

// readWith returns the merged settings as if planned were written, and the file for the member ID.
func (e editedUnit) readWith(planned service) (hostSettings, location, error) {
	return e.readIn(plannedFS{os.DirFS("/"), planned})
}

func (e editedUnit) readIn(root fs.FS) (hostSettings, location, error) {
	u, reading, err := e.scanIn(root)
	if err != nil {
		return hostSettings{}, location{}, err
	}
	if u.get("wal-dir").dynamic || slices.ContainsFunc(u.unknownPaths, unknownPath.isDecisive) {
		// Only systemd knows the path of the WAL, and without the WAL the data would appear damaged.
		// An empty DataDir marks the location of the data as unknown, see knowsDataDir.
		reading.Spec.DataDir = ""
	}
	reading.Spec.view = u.view
	at := u.mainFile()
	data, _ := systemd.ReadFile(u.root, at.path) // an optional file may be missing
	return hostSettings{spec: reading.Spec, memberID: memberIDIn(data)}, at, nil
}

// mainFile returns the file that gets the member ID and new settings. It prefers etcd's config file, then an
// environment file with etcd settings, then any environment file (see prefersFlags), then the file with ExecStart=.
func (u *unitScan) mainFile() location {
	if u.configPath != "" {
		return location{ConfigFile, u.configPath}
	}
	configuresEtcd := func(env *source) bool { return slices.ContainsFunc(env.settings, fileSetting.isKnown) }
	if at, found := u.lastEnvironmentFile(configuresEtcd); found {
		return at
	}
	if !u.prefersFlags() {
		exists := func(env *source) bool { return env.Data != nil }
		if at, found := u.lastEnvironmentFile(exists); found {
			return at
		}
		evenIfMissing := func(*source) bool { return true }
		if at, found := u.lastEnvironmentFile(evenIfMissing); found {
			return at
		}
	}
	return location{SystemdUnit, u.service.Command.File}
}

// lastEnvironmentFile returns the last valid environment file that suits, because later files override earlier ones.
func (u *unitScan) lastEnvironmentFile(suits func(env *source) bool) (_ location, found bool) {
	for _, name := range slices.Backward(u.service.EnvFiles) {
		env := &source{Buffer: &textfile.Buffer{Data: u.service.Files[name].Data}}
		if err := scanEnvironment(env); err == nil && suits(env) {
			return location{Environment, name}, true
		}
	}
	return location{}, false
}

// prefersFlags reports whether new settings belong in ExecStart= instead of an unused environment file.
func (u *unitScan) prefersFlags() bool {
	hasEditableFlags := slices.ContainsFunc(u.command[1:], func(w textfile.Word) bool { return w.Set != nil })
	name, found := u.service.Variable("ETCD_NAME")
	namedByVariable := found && name.Origin != systemd.FromManager
	return hasEditableFlags && !namedByVariable && !isPackaged(u.service.Command.File)
}

// isPackaged reports whether a file belongs to a package, which overwrites it at an upgrade.
func isPackaged(path string) bool { return fspath.Below(strings.TrimPrefix(path, "/usr"), "/lib") }

func (editedUnit) inPlace() bool      { return true } // a unit also runs without its optional environment file
func (editedUnit) missingDir() string { return "" }

func (e editedUnit) load() (hostSettings, error) { return e.preview(nil) }

func (e editedUnit) preview(files service) (hostSettings, error) {
	settings, _, err := e.readWith(files)
	return settings, err
}

func (e editedUnit) sealed(own InitialMember) (service, error) {
	if _, at, err := e.readWith(nil); err == nil && at.form == ConfigFile {
		return at.sealed(own)
	}
	return e.edit(context.Background(), sealSettings(own), keepLocalPort)
}

func (e editedUnit) filesFor(ctx context.Context, c hookCall) (service, error) {
	before, err := e.load()
	if err != nil {
		return nil, err
	}
	edit, err := before.changesFor(ctx, c)
	if err != nil {
		return nil, err
	}
	files, err := e.edit(ctx, edit.values, edit.port)
	if err != nil {
		return nil, err
	}
	if edit.isNewMember() { // a comment alone must not restart a member that has its data
		files[0].data = withID(files[0].data, c.member.ID)
	}
	after, err := e.preview(files)
	if err == nil && after.spec.dataDir() != before.spec.dataDir() {
		const rule = "must set a fixed data-dir: otherwise the location of the data depends on the member's name"
		err = &SourceError{File: e.unitFile, Rule: rule}
	}
	return files, err
}

func (e editedUnit) checkLasts(files service, isSlow bool) error {
	found := checkStartTimeout(e.unitFile, isSlow)
	for _, f := range filter(files, func(f managedFile) bool { return isPackaged(f.path) }) {
		found = finding.All(found, reason.Advise(fmt.Errorf("an upgrade of its package would undo the changes to %s", f.path), "copy the unit to /etc/systemd/system"))
	}
	return found
}

// largeDatabase is the size at which a snapshot at 100 Mbit/s takes about 90 s.
const largeDatabase = 1 << 30

// checkStartTimeout finds that a new member's snapshot may exceed systemd's default start timeout.
// For a smaller database or another timeout, the Exited hook warns during the start.
func checkStartTimeout(unitFile string, isSlow bool) error {
	if !isSlow {
		return nil
	}
	root := os.DirFS("/")
	u, err := openUnit(root, systemd.Find(root, hostPath(unitFile)))
	if err != nil {
		return nil //nolint:nilerr // the edit reports an unreadable unit
	}
	waitsUntilReady := strings.HasPrefix(u.service.Value("Type").Text, "notify")
	hasDefaultTimeout := u.service.Value("TimeoutStartSec").Text == "" && u.service.Value("TimeoutSec").Text == ""
	if waitsUntilReady && hasDefaultTimeout {
		return errStartTimeout(filepath.Base(unitFile), "90 s by default")
	}
	return nil
}

// edit returns the main file, followed by the other files that change.
func (e editedUnit) edit(ctx context.Context, values map[string]string, port localPort) (service, error) {
	u, _, err := e.scan(nil)
	if err != nil {
		return nil, err
	}
	at := u.mainFile()
	if at.form == ConfigFile {
		data, err := at.edited(ctx, values, port)
		return service{{at.path, data, keepMode}}, err
	}
	files, err := u.edit(at, values, port)
	if err != nil {
		return nil, fmt.Errorf("%s with its drop-ins and environment files: %w", e.unitFile, inFile(err, e.unitFile))
	}
	return files, e.checkEdit(files, values, at)
}

// checkEdit returns an error unless the values are in effect after files are written. at is the main file.
func (e editedUnit) checkEdit(files service, values map[string]string, at location) error {
	after, _, err := e.readWith(files)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if after.spec.get(name) != values[name] {
			return &SourceError{File: e.unitFile, Rule: "overrides or unsets " + name + " of " + at.path + ": set it in only one place"}
		}
	}
	return nil
}

// edit applies values to the merged settings. Each setting writes to the buffer of its own file.
func (u *unitScan) edit(at location, values map[string]string, port localPort) (service, error) {
	u.form = SystemdUnit
	switch {
	case at.form == Environment:
		u.insertIntoEnvironmentFile(at.path)
	case u.inScript:
		u.insert = u.insertVariable
	default:
		u.insert = func(name, value string) { u.service.AddArgument("--" + name + "=" + value) }
	}
	u.refuseChangeInVariables()
	e := &editor{source: u.source, all: u.settings, want: map[string]string{}}
	if err := e.change(values, port); err != nil {
		return nil, err
	}
	return u.flushFiles(at.path)
}

// insertIntoEnvironmentFile makes an edit write new settings and overrides of Environment= to the file at path.
func (u *unitScan) insertIntoEnvironmentFile(path string) {
	env := &source{Buffer: u.service.Files[path]}
	u.fail(scanEnvironment(env))
	u.insert = env.insert
	for i, f := range u.settings {
		setInUnit := f.isVariable() && !slices.Contains(u.service.EnvFiles, f.file)
		if setInUnit {
			u.settings[i].write = env.insert
		}
	}
}

// flushFiles applies the pending edits in memory. It returns the main file, followed by the other files that have changed.
func (u *unitScan) flushFiles(mainPath string) (service, error) {
	files := service{{mainPath, nil, keepMode}}
	for _, name := range slices.Sorted(maps.Keys(u.service.Files)) {
		b := u.service.Files[name]
		old := string(b.Data)
		b.Flush()
		if name == mainPath {
			files[0].data = b.Data
		} else if string(b.Data) != old {
			files = append(files, managedFile{name, b.Data, keepMode})
		}
	}
	return files, u.err
}

// refuseChangeInVariables makes a change fail if its flag comes from a variable such as $DAEMON_ARGS.
func (u *unitScan) refuseChangeInVariables() {
	for i, w := range u.command {
		if w.Set == nil {
			u.command[i].Set = func(string, bool) {
				u.fail(faultAt(w, "ExecStart= takes %s from a variable, and it cannot be changed there: move it to %s",
					u.subject.label, setting.Variable(u.subject.name)))
			}
		}
	}
}
