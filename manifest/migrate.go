package manifest

import (
	"cmp"
	"slices"

	"github.com/etcdjoin/etcdjoin/version"
)

// Migration is where [Migrate] goes.
type Migration struct {
	// To is the etcd that will run, from 3.4.0 to 3.8.0-alpha.0. Required.
	To version.Version
	// Image replaces a static pod's image. A tag that is a version must agree with
	// To. It may be empty where the pod has that image already, or with KeepImage.
	Image string
	// KeepImage leaves a static pod's image as it is, whatever etcd it is: the
	// say-so of who changes it elsewhere, before the pod is started.
	KeepImage bool
}

// A ChangeKind is what [Migrate] did with a setting.
type ChangeKind string

// The kinds. The last two change nothing: they are for a person to look at.
const (
	Renamed    ChangeKind = "renamed"    // the same setting and value, by the version's name
	Moved      ChangeKind = "moved"      // the same, in another block of the config file
	Gated      ChangeKind = "gate"       // a flag became a feature gate, or a gate a flag
	Replaced   ChangeKind = "replaced"   // another value, which the version takes and which means the same
	Added      ChangeKind = "added"      // the version needs a setting that other versions have by default
	Dropped    ChangeKind = "dropped"    // gone: the version has no such setting, or it was there twice
	Probed     ChangeKind = "probe"      // a probe asks another path, or a port
	Reimaged   ChangeKind = "image"      // the image
	Unknown    ChangeKind = "unknown"    // no table here knows it, and it is left as it is
	Deprecated ChangeKind = "deprecated" // the version takes it, and a later one will not
)

// A Change is one setting that [Migrate] changed, or has something to say of,
// and why.
type Change struct {
	Kind    ChangeKind
	Setting string // canonical
	From    string // as it was in the file, "--experimental-initial-corrupt-check=true"
	To      string // as it is now, "" if it is gone
	Why     string
	// Lost says that etcd will behave differently: the setting is gone, and its
	// value was not what etcd does without it.
	Lost bool
}

// Migrate rewrites a file for another version of etcd: former names become those
// the version takes, gates become flags or flags gates, what it does not have is
// dropped, a probe that it does not answer asks what it does, and everything else
// stays byte for byte, as with [Edit]. It works in both directions. A setting
// that is given by two of its names is given once afterwards, if both say the
// same; if not, that is a fault. So is a value that the version cannot express,
// such as several allowed names before 3.5.15 ([ErrUnsupported]).
//
// Settings nobody here knows stay and are listed as [Unknown], without their
// value, for it may be anything. An empty list means that nothing is to be done
// and nothing to be said: the file is returned as it is. The file's name is for
// errors only. Every error is a [*SourceError].
func Migrate(form Form, file string, data []byte, m Migration) ([]byte, []Change, error) {
	if !inTables(m.To) {
		return nil, nil, inFile(fault(0, "must be migrated to an etcd from %s to %s, not %s", oldest, newest, m.To).wrapping(ErrUnknownVersion), file)
	}
	e, err := openEditor(form, data)
	if err != nil {
		return nil, nil, inFile(err, file)
	}
	g := &migrator{editor: e, to: m.To, before: e.values()}
	if err := g.run(m); err != nil {
		return nil, nil, inFile(err, file)
	}
	return g.data, g.changes, nil
}

// A migrator adapts one file to a release.
type migrator struct {
	*editor
	to      version.Version
	before  map[string]string // the settings before the migration
	changes []Change
}

func (m *migrator) run(to Migration) error {
	m.fail(m.gatesErr)
	m.refuseInVariable(func(f found) bool { return !f.knownTo(m.to) })
	if since36.Has(m.to) && m.fillEmptyBlock() {
		m.note(Replaced, *m.emptyBlock, peerTLS+": {}", "it "+emptyBlockWhy, false)
	}
	for _, f := range filter(m.all, func(f found) bool { return !f.none }) {
		m.setting(f)
	}
	if needsCompactionMode(m.before, m.form, m.to) {
		m.set(compactionMode, "periodic")
		as := written(m.all[0], byName[compactionMode][0], "periodic")
		m.changes = append(m.changes, Change{Kind: Added, Setting: compactionMode, To: as, Why: "etcd " + m.to.String() + " does not use a default for it here"})
	}
	for _, u := range m.skipped {
		m.changes = append(m.changes, Change{Kind: Unknown, Setting: u.What, From: u.What, To: u.What, Why: u.Why})
	}
	if m.pod != nil {
		m.image(to)
		for _, name := range probeNames {
			m.probe(name)
		}
	}
	after, err := m.result()
	if err != nil {
		return err
	}
	if faults := releaseFaults(after.values(), m.form, m.to); len(faults) > 0 {
		return fault(0, "cannot be migrated: %v", faults[0]).wrapping(faults)
	}
	return nil
}

// setting migrates one flag, variable, key or gate.
func (m *migrator) setting(f found) {
	name, etcd := f.canonical(), "etcd "+m.to.String()
	to, supported := m.spell(name, m.to)
	c, listed := chosen(name, f.value)
	switch {
	case f.rows == nil:
		m.unknown(f)
	case m.isDuplicate(f, to):
		m.drop(f, "the same is said by another name of it", false)
	case !supported && name == "debug" && f.normal() == "true" && len(m.named("log-level")) == 0:
		m.change(Replaced, f, byName["log-level"][0], "debug", "debug was removed in 3.5.0, log-level says the same")
	case !supported:
		m.drop(f, etcd+" has no such "+cmp.Or(only(f.gate, "gate"), "setting here")+": it is "+history(name), m.isLost(f))
	case listed && !c.in.Has(m.to):
		if why := etcd + " does not take this value, which is for " + c.in.String(); name == "logger" {
			m.change(Replaced, f, to, "zap", why)
		} else {
			m.drop(f, why, m.isLost(f))
		}
	case name == "log-level" && before35.Has(m.to) && f.value != f.normal():
		m.change(Replaced, f, to, f.normal(), etcd+" needs it in lower case")
	default:
		m.respell(f, to)
	}
}

// respell gives a supported setting the name that the release uses.
func (m *migrator) respell(f found, to spelling) {
	if why := deprecatedIn(to.name, m.to); why != "" {
		as := written(f, to, f.value)
		m.changes = append(m.changes, Change{Kind: Deprecated, Setting: to.name, From: as, To: as, Why: "deprecated in etcd " + m.to.String() + ": " + why})
	}
	oldBlock, _ := cutBlock(f.name)
	newBlock, _ := cutBlock(m.nameFor(to))
	switch value, err := f.parse(); {
	case f.name == m.nameFor(to):
	case f.gate:
		m.change(Gated, f, to, value, "before 3.6.0 there were no gates")
	case to.gate != "" && err != nil:
		m.fail(fault(f.line, "%s %v%s", f.label, err, unexpanded(f.value)))
	case to.gate != "":
		m.change(Gated, f, to, value, "since 3.6.0 it is a feature gate")
	case oldBlock != newBlock:
		m.change(Moved, f, to, f.value, "etcd "+m.to.String()+" has it under this name")
	default:
		m.change(Renamed, f, to, f.value, "etcd "+m.to.String()+" has it under this name")
	}
}

// isDuplicate reports whether the file also sets f under another name that is kept.
// The name of the release is preferred. Different values are an error.
func (m *migrator) isDuplicate(f found, to spelling) bool {
	all := filter(m.named(f.canonical()), func(o found) bool { return !o.none })
	if f.normal() != all[0].normal() {
		m.fail(givenTwice(all[0], f, " with another value: say once what etcd is to do"))
	}
	kept := max(0, slices.IndexFunc(all, func(o found) bool { return o.name == m.nameFor(to) }))
	return all[kept].name != f.name
}

// unknown reports a setting that is not in the table.
func (m *migrator) unknown(f found) {
	why := "no table here knows " + cmp.Or(only(f.gate, "this gate"), "it") + ": see whether etcd " + m.to.String() + " does"
	switch {
	case !f.knownTo(m.to) && (f.gate || len(m.oldGates) == 0):
		m.drop(f, "etcd "+m.to.String()+" has no --feature-gates", f.gate)
	case f.isGates():
	case f.gate:
		m.note(Unknown, f, written(f, gatesFlag, f.name+"="+f.value), why, false)
	default:
		why = cmp.Or(only(f.isVariable(), "no table here knows it: etcd warns of a variable that it does not know, and goes on"), why)
		m.changes = append(m.changes, Change{Kind: Unknown, Setting: f.name, From: f.label, To: f.label, Why: why})
	}
}

func (m *migrator) change(kind ChangeKind, f found, to spelling, value, why string) {
	m.note(kind, f, written(f, to, value), why, false)
	m.rename(f, to, value)
}

func (m *migrator) drop(f found, why string, lost bool) {
	m.note(Dropped, f, "", why, lost)
	m.remove(f)
}

func (m *migrator) note(kind ChangeKind, f found, to, why string, lost bool) {
	from := spelling{name: f.canonical(), flag: f.name, key: f.name, gate: only(f.gate, f.name)}
	m.changes = append(m.changes, Change{kind, from.name, written(f, from, f.value), to, why, lost})
}

// written formats a setting for a Change, in the notation of like.
func written(like found, s spelling, value string) string {
	switch {
	case s.gate != "":
		s, value = gatesFlag, s.gate+"="+value
	case s.name == "discovery-password":
		value = "***"
	}
	switch {
	case like.isKey():
		return s.key + ": " + value
	case like.isVariable():
		return variable(s.flag) + "=" + value
	}
	return "--" + s.flag + "=" + value
}
