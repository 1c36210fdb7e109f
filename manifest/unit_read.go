package manifest

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
)

// A unitScan is a systemd service that starts etcd.
type unitScan struct {
	*source
	root       fs.FS                   // the host's files; nil if only the unit file is available
	options    map[string][]unitOption // the assignments in effect, by name
	specifiers map[string]string       // the known specifiers, such as "%n"
	envFiles   []string
	env        map[string]fileSetting
	supplied   map[string]fileSetting // the variables that systemd sets; env overrides them
	command    []word                 // the program and its arguments
	inScript   bool                   // a shell runs the command; see cpuCountScript

	unit       installedUnit // zero if only the unit file is available
	unreadable error         // why the unit that systemd loads cannot be read; nil if this is that unit
	view       *unitView     // nil if etcd sees the host's files, or if only the unit file is available
	configPath string        // the host's path of etcd's config file; "" if there is none

	files    map[string]*buffer // the files that were read from root, by path
	envNames []string           // the paths of the environment files among them, in order

	mountSpecifiers map[string]string // the specifiers for the paths of mounts; nil until a path needs them

	loaded   textSize // the files, counted each time that the unit names them
	expanded textSize // the values that have replaced variables and specifiers
}

// apply adds the options of a unit file or drop-in. An empty value resets an option.
func (u *unitScan) apply(b *buffer, file string) error {
	options, err := parseSection(b, "[Service]")
	for _, o := range options {
		o.file = file
		if u.options = withEntry(u.options, o.name, append(u.options[o.name], o)); o.value == "" {
			delete(u.options, o.name)
		}
		if o.value == "" && slices.Contains(bindOptions, o.name) { // these options share one list
			for _, name := range bindOptions {
				delete(u.options, name)
			}
		}
	}
	u.envFiles = mapped(u.options["EnvironmentFile"], func(o unitOption) string { return o.value })
	return cmp.Or(b.err, err)
}

// scanUnit finds the settings of a unit file without reading other files.
func scanUnit(s *source) error {
	u := &unitScan{source: s, specifiers: map[string]string{"%%": "%"}}
	if err := cmp.Or(u.apply(s.buffer, ""), u.load()); err != nil {
		return err
	}
	s.insert = func(name, value string) {
		if len(s.skipped) > 0 { // etcd exits if a flag is also set as a variable
			s.refuse("may also be set by " + s.skipped[0].What)
		}
		if u.inScript {
			u.insertVariable(name, value)
		} else {
			insertFlag(u.command, 1, name, value)
		}
	}
	return u.findSettings()
}

// load determines the environment and the command line.
func (u *unitScan) load() error {
	u.env, u.source.complete = map[string]fileSetting{}, u.complete
	for _, o := range u.options["Environment"] {
		for _, w := range o.words {
			u.fail(inFile(u.setVariable(u.expand(w, false), o.file), o.file))
		}
	}
	for _, o := range u.options["EnvironmentFile"] { // files override Environment=
		if u.withinLimits() {
			u.fail(inFile(u.readEnvironmentFile(o), o.file))
		}
	}
	for _, o := range u.options["UnsetEnvironment"] {
		for _, w := range o.words {
			if name, value, exact := strings.Cut(u.expand(w, false).text, "="); !exact || u.variable(name).value == value {
				delete(u.env, name)
				delete(u.supplied, name)
			}
		}
	}
	starts := u.options["ExecStart"]
	if len(starts) != 1 {
		return fault(0, "must have one ExecStart, not %d, in the section [Service]", len(starts))
	}
	u.fail(inFile(u.setCommand(starts[0].words), starts[0].file))
	if u.root != nil {
		u.view = u.findView()
	}
	return u.err
}

func (u *unitScan) setVariable(w word, file string) error {
	name, value, ok := strings.Cut(w.text, "=")
	if !ok || !envName.MatchString(name) {
		return fault(w.line, "Environment= must be NAME=value, not %q", name)
	}
	f := variableSetting(name, value, w.line)
	f.file, f.dynamic, f.remove = file, w.dynamic, w.remove
	f.write = func(flag, newValue string) {
		if len(u.envFiles) > 0 && newValue != value {
			u.refuse("may be overridden by EnvironmentFile=" + u.envFiles[0])
		}
		w.set(setting.Variable(flag)+"="+newValue, w.dynamic && newValue == value)
	}
	u.env[name] = f
	return nil
}

// commandPrefix returns the special characters before the program in ExecStart=.
func commandPrefix(program word) string {
	return strings.TrimSuffix(program.text, strings.TrimLeft(program.text, "@-:+!|"))
}

func (u *unitScan) setCommand(words []word) error {
	program, args := words[0], words[1:]
	prefix := commandPrefix(program)
	program.text = program.text[len(prefix):]
	if strings.Contains(prefix, "@") && len(args) > 0 {
		program.append, args = args[0].append, args[1:] // skip the process name
	}
	if etcd := u.etcdInScript(prefix, program, args); etcd != "" {
		program.text, args, u.inScript = etcd, nil, true
		u.notes = append(u.notes, Unplaced{program.line, "GOMAXPROCS", "is not an etcd setting"})
	}
	variables := !strings.Contains(prefix, ":")
	u.command = []word{u.expand(program, variables)}
	for _, w := range args {
		switch name, ok := strings.CutPrefix(w.text, "$"); {
		case w.text == ";":
			return fault(w.line, "ExecStart= has two commands")
		case ok && variables && envName.MatchString(name):
			u.command = append(u.command, u.split(w, u.variable(name))...)
		default:
			u.command = append(u.command, u.expand(w, variables))
		}
	}
	return checkProgram(program, "ExecStart=")
}

// split expands the word $NAME to the words in the value of that variable.
func (u *unitScan) split(w word, v fileSetting) []word {
	if u.withinLimits() {
		u.expanded.addArguments(v.value)
	}
	if !u.withinLimits() {
		return nil
	}
	if u.root != nil && (!v.dynamic || v.value != "") {
		parts, ok := unitWords(v.value)
		u.fail(onlyIf(!ok, fault(w.line, "%s has an unclosed quote", w.text)))
		return mapped(parts, func(s splice) word { return word{text: s.text, line: w.line, dynamic: v.dynamic} })
	}
	if _, used, _ := parseFlag([]word{u.command[len(u.command)-1], w}); used == 2 {
		w = u.expand(w, true)
		w.dynamic = true
		return []word{w}
	}
	why := cmp.Or(only(u.root == nil, "may hold more flags, which only ReadUnit reads"), "may hold more flags, which only systemd can look up: write them instead")
	u.skipped = append(u.skipped, Unplaced{w.line, w.text, why})
	return nil
}

var unitReference = regexp.MustCompile(`%[%A-Za-z0-9]|\$\$|\$\{\w+\}`)

// expand replaces systemd specifiers such as %n and, if variables is true, ${NAME}. If a value is
// unknown, the word keeps its text and is marked as dynamic. The result's set and append functions
// escape their text.
func (u *unitScan) expand(raw word, variables bool) word {
	w := raw
	w.text = unitReference.ReplaceAllStringFunc(raw.text, func(ref string) string {
		value, known := u.specifiers[ref]
		switch v := u.variable(strings.Trim(ref, "${}")); {
		case ref[0] == '%':
		case !variables:
			return ref
		case ref == "$$":
			return "$"
		default:
			value, known = v.value, u.root != nil && !v.dynamic
		}
		w.dynamic = w.dynamic || !known
		u.expanded.bytes += len(value)
		return only(u.withinLimits(), value)
	})
	if w.dynamic {
		w.text = raw.text
	}
	escape := strings.NewReplacer("%", "%%", "$", "$"+only(variables, "$")).Replace
	w.set = func(text string, dynamic bool) { raw.set(cmp.Or(only(dynamic, text), escape(text)), dynamic) }
	w.append = func(text string) { raw.append(escape(text)) }
	return w
}

func (u *unitScan) findSettings() (err error) {
	if u.settings, _, err = parseFlags(u.command[1:]); err != nil {
		return err
	}
	return u.addVariables(u.variables())
}

// last returns the value in effect for an option.
func (u *unitScan) last(name string) (w word) {
	for _, o := range u.options[name] {
		w = word{text: strings.TrimPrefix(o.value, "-"), line: o.line}
	}
	return u.expand(w, false)
}

// absolute resolves a path against the working directory of the service.
func (u *unitScan) absolute(p string) string {
	if p == "" || path.IsAbs(p) {
		return p
	}
	dir := u.last("WorkingDirectory")
	if dir.dynamic || dir.text != "" && !path.IsAbs(dir.text) {
		u.fail(fault(dir.line, "%s is relative to WorkingDirectory=%s, which only systemd can look up: use an absolute path", p, dir.text))
	}
	return path.Join("/", dir.text, p)
}

// complete fills Spec.Unit and makes all paths absolute.
func (u *unitScan) complete(r *Reading) error {
	if u.root == nil {
		u.fail(u.checkHostRoot())
	}
	s := &r.Spec
	s.Unit = Unit{Program: u.command[0].text, User: u.last("User").text, Group: u.last("Group").text}
	s.Unit.EnvironmentFile = only(len(u.envFiles) == 1, u.last("EnvironmentFile").text)
	if s.DataDir == "" && len(u.skipped) == 0 && !u.get("name").dynamic && !u.get("data-dir").dynamic {
		s.DataDir = cmp.Or(s.Name, "default") + ".etcd" // etcd's default
	}
	for _, name := range pathSettings {
		if p := s.get(name); p != "" {
			s.set(name, u.absolute(p))
		}
	}
	return u.err
}

// ReadUnit reads the settings with which systemd starts etcd from the service at
// file. It follows drop-ins, ExecStart, Environment, EnvironmentFile,
// UnsetEnvironment and etcd's --config-file. root is the host's file system,
// os.DirFS("/") for this host; file is a path in it, with or without a leading slash.
//
// If file is in systemd's search path or linked there, ReadUnit reads the unit that systemd loads
// under that name, such as a copy in /etc/systemd/system, with the drop-ins of its aliases. Links
// are seen only if root implements [fs.ReadLinkFS]. Unplaced reports a mask, and another unit with
// the name of a file outside the search path.
//
// Relative paths, including etcd's default data directory, are resolved against
// WorkingDirectory. Spec.Unit gets the program, the user, the group, and the
// environment file if there is exactly one. Specifiers for the unit's name and for
// system directories are expanded; so are %H, %l and %m if root has their values.
// The same applies to the variables that systemd sets: ${STATE_DIRECTORY} and the other
// directories, ${HOME} and ${USER} from /etc/passwd, and those of DefaultEnvironment.
//
// The Spec has the paths that etcd sees. Unplaced reports those that differ on the host, as with
// BindPaths. RootDirectory and RootImage are errors; [ExistingUnit] accepts them.
//
// The limits of [Read] apply to the sum of the unit's files, and to the sum of the expanded values.
//
// Every error is a [*SourceError]. A setting that depends on another specifier is
// an error. A variable that only systemd can look up is an error in the paths of the data and in the
// member's identity; other such settings are in Unplaced. A shell that starts etcd results in
// [ErrShell], except in this form, with any absolute path of etcd and without flags:
//
//	ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) [exec] /usr/bin/etcd"
func ReadUnit(root fs.FS, file string) (Reading, error) {
	u, r, err := readUnit(root, findUnit(root, inRoot(file)))
	if err == nil {
		err = inFile(cmp.Or(u.checkHostRoot(), u.locate(u.checkResolved())), "/"+u.unit.file)
	}
	if err != nil {
		return Reading{}, err
	}
	for _, m := range u.unit.mismatches(false) {
		r.unplaced(0, u.unit.name(), "%v", m.err)
	}
	for _, name := range pathSettings {
		if onHost, err := u.view.onHost(r.Spec.get(name)); err != nil {
			r.unplaced(0, name, "%v", err)
		} else if onHost != r.Spec.get(name) {
			r.unplaced(0, name, "is mounted by the unit from the host's %s", onHost)
		}
	}
	return r, nil
}

// decisiveSettings are the settings that a join must know and does not write.
var decisiveSettings = []string{"data-dir", "wal-dir", "force-new-cluster"}

// checkResolved returns an error if the Reading lacks a setting that describes the member.
func (u *unitScan) checkResolved() error {
	needed := append([]string{"name", advertisePeer, "initial-cluster", "initial-cluster-state"}, decisiveSettings...)
	for _, f := range u.unresolved() {
		if slices.Contains(needed, f.canonical()) || strings.Contains(f.value, "%") {
			return unresolvedFault(f)
		}
	}
	if len(u.skipped) > 0 {
		return fault(u.skipped[0].Line, "%s %s", u.skipped[0].What, u.skipped[0].Why)
	}
	return nil
}

// unresolved returns the settings whose values only systemd can look up.
func (u *unitScan) unresolved() []fileSetting {
	return filter(u.settings, func(f fileSetting) bool { return f.dynamic && f.isKnown() })
}

func unresolvedFault(f fileSetting) error {
	return fault(f.line, "%s has %s, which only systemd can look up: write the value instead", f.label, cmp.Or(f.value, "a value from systemd's own environment"))
}

func inRoot(file string) string { return strings.TrimPrefix(path.Clean("/"+file), "/") }

// openUnit reads the unit that systemd loads for file, with its drop-ins and environment files.
func openUnit(root fs.FS, file string) (*unitScan, error) {
	return openInstalled(root, findUnit(root, file))
}

func openInstalled(root fs.FS, unit installedUnit) (*unitScan, error) {
	u := &unitScan{source: &source{buffer: &buffer{}}, root: root, unit: unit, specifiers: specifiers(root, unit.name())}
	for _, name := range append([]string{unit.file}, unit.dropIns(root)...) {
		if err := u.take(name); err != nil {
			return nil, inFile(asSource(err), "/"+name)
		}
	}
	u.supplyVariables()
	return u, u.load()
}

// readUnit reads a unit. The Reading omits the settings that only systemd can look up.
func readUnit(root fs.FS, unit installedUnit) (u *unitScan, r Reading, err error) {
	if u, err = openInstalled(root, unit); err == nil {
		r, err = u.reading()
		err = u.locate(err)
	}
	if err != nil {
		return nil, Reading{}, inFile(asSource(err), "/"+unit.file)
	}
	return u, r, nil
}

// locate adds the file name to a SourceError about a setting, which can be in a drop-in or an environment file.
func (u *unitScan) locate(err error) error {
	var source *SourceError
	if !errors.As(err, &source) || source.Line == 0 {
		return err
	}
	for _, f := range u.settings {
		if f.line == source.Line && strings.Contains(source.Rule, f.label) {
			return inFile(err, cmp.Or(f.file, u.options["ExecStart"][0].file))
		}
	}
	return err
}

func (u *unitScan) reading() (Reading, error) {
	if f := u.configSetting(); f.dynamic {
		return Reading{}, unresolvedFault(f)
	}
	if config := u.absolute(u.configFile()); config != "" { // etcd then ignores flags and variables
		if err := u.findConfig(config); err != nil {
			return Reading{}, err
		}
		b := readText(u.root, u.configPath)
		r, err := Read(ConfigFile, u.configPath, b.data)
		err = cmp.Or(u.complete(&r), b.err, err)
		return r, err
	}
	u.fail(u.findSettings())
	u.fail(checkDuplicates(u.settings))
	r, err := u.read()
	return r, cmp.Or(u.err, err)
}

// findConfig sets configPath for etcd's path config. If a mount may hide the host's file at that path,
// the file is still used, but the paths in it count as unknown.
func (u *unitScan) findConfig(config string) error {
	onHost, err := u.view.onHost(config)
	var hidden unknownPathError
	if errors.As(err, &hidden) && u.ownRoot() == "" && u.exists(config) {
		u.configPath, u.view = config, u.unknownView(hidden.option)
		return nil
	}
	u.configPath = onHost
	return err
}

func (u *unitScan) take(file string) error {
	b := readText(u.root, file)
	u.files = withEntry(u.files, "/"+file, b)
	u.loaded.addFile(b.data)
	if err := u.checkSize(); err != nil {
		return err
	}
	return u.apply(b, "/"+file)
}

// readText reads a file. After an error, the buffer has the error and no data.
func readText(root fs.FS, name string) *buffer {
	if planned, ok := root.(plannedFS); ok {
		if data, found := planned.file(name); found {
			return &buffer{data: data}
		}
	}
	f, err := root.Open(inRoot(name))
	if err != nil {
		return &buffer{err: err}
	}
	data, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	if err := cmp.Or(err, f.Close(), inFile(checkInput(SystemdUnit, data), "/"+inRoot(name))); err != nil {
		return &buffer{err: err}
	}
	return &buffer{data: data}
}

// specifiers returns the values that follow from the unit's name and the host's files.
func specifiers(root fs.FS, unit string) map[string]string {
	firstLine := func(file string) string {
		line, _, _ := strings.Cut(string(readText(root, file).data), "\n")
		return only(!strings.HasPrefix(line, "#"), strings.TrimSpace(line))
	}
	name := strings.TrimSuffix(unit, ".service")
	prefix, instance, isInstance := strings.Cut(name, "@")
	host := cmp.Or(firstLine("proc/sys/kernel/hostname"), firstLine("etc/hostname"))
	short, _, _ := strings.Cut(host, ".")
	all := map[string]string{
		"%%": "%", "%n": unit, "%N": name, "%p": prefix, "%i": instance, "%j": prefix[strings.LastIndexByte(prefix, '-')+1:],
		"%H": host, "%l": short, "%m": firstLine("etc/machine-id"),
		"%C": "/var/cache", "%E": "/etc", "%L": "/var/log", "%S": "/var/lib", "%t": "/run",
	}
	maps.DeleteFunc(all, func(key, value string) bool { return value == "" && (key != "%i" || isInstance) })
	return all
}

// readEnvironmentFile applies an EnvironmentFile=. With a leading dash, the file is optional.
func (u *unitScan) readEnvironmentFile(o unitOption) error {
	if u.root == nil {
		u.skipped = append(u.skipped, Unplaced{o.line, "EnvironmentFile=" + o.value, "may hold more settings: read, edit or migrate that file separately"})
		return nil
	}
	w := u.expand(word{text: o.value}, false)
	name, optional := strings.CutPrefix(w.text, "-")
	if w.dynamic || strings.ContainsAny(name, "*?[") {
		return fault(o.line, "EnvironmentFile= has %q, which only systemd can look up", name)
	}
	b := readText(u.root, name)
	if optional && errors.Is(b.err, fs.ErrNotExist) {
		b.err = nil
	}
	u.files, u.envNames = withEntry(u.files, name, b), append(u.envNames, name)
	u.loaded.addFile(b.data)
	if err := u.checkSize(); err != nil {
		return err
	}
	all, _, err := parseEnvironment(b)
	for _, f := range all {
		f.file, f.readErr = name, inFile(f.readErr, name)
		u.env[f.label] = f
	}
	return cmp.Or(b.err, inFile(err, name))
}

// configFile returns the value of --config-file or its variable, or "".
func (u *unitScan) configFile() string { return u.configSetting().value }

func (u *unitScan) configSetting() fileSetting {
	var flag fileSetting
	for i := range u.command {
		if f, used, err := parseFlag(u.command[i:]); err == nil && f.name == "config-file" {
			flag = f.inWords(u.command[i : i+used])
		}
	}
	if flag.value == "" {
		return u.variable("ETCD_CONFIG_FILE")
	}
	return flag
}
