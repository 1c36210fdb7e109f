package manifest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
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
