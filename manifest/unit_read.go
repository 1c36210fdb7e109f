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
	command    []word // the program and its arguments

	files     map[string]*buffer // the files that were read from root, by path
	envNames  []string           // the paths of the environment files among them, in order
	inEnvFile map[string]bool    // the variables that an environment file sets
}

// apply adds the options of a unit file or drop-in. An empty value resets an option.
func (u *unitScan) apply(b *buffer, file string) error {
	options, err := parseUnit(b)
	for _, o := range options {
		o.file = file
		if u.options = withEntry(u.options, o.name, append(u.options[o.name], o)); o.value == "" {
			delete(u.options, o.name)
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
		insertFlag(u.command, 1, name, value)
	}
	return u.findSettings()
}

// load determines the environment and the command line.
func (u *unitScan) load() error {
	u.env, u.source.complete = map[string]fileSetting{}, u.complete
	for _, o := range u.options["Environment"] {
		for _, w := range o.words {
			u.fail(inFile(u.setVariable(u.expand(w, false)), o.file))
		}
	}
	for _, o := range u.options["EnvironmentFile"] { // files override Environment=
		u.fail(inFile(u.readEnvironmentFile(o), o.file))
	}
	for _, o := range u.options["UnsetEnvironment"] {
		for _, w := range o.words {
			if name, value, exact := strings.Cut(u.expand(w, false).text, "="); !exact || u.env[name].value == value {
				delete(u.env, name)
			}
		}
	}
	starts := u.options["ExecStart"]
	if len(starts) != 1 {
		return fault(0, "must have one ExecStart, not %d, in the section [Service]", len(starts))
	}
	u.fail(inFile(u.setCommand(starts[0].words), starts[0].file))
	return u.err
}

func (u *unitScan) setVariable(w word) error {
	name, value, ok := strings.Cut(w.text, "=")
	if !ok || !envName.MatchString(name) {
		return fault(w.line, "Environment= must be NAME=value, not %q", name)
	}
	f := variableSetting(name, value, w.line)
	f.dynamic, f.remove = w.dynamic, w.remove
	f.write = func(flag, newValue string) {
		if len(u.envFiles) > 0 && newValue != value {
			u.refuse("may be overridden by EnvironmentFile=" + u.envFiles[0])
		}
		w.set(setting.Variable(flag)+"="+newValue, w.dynamic && newValue == value)
	}
	u.env[name] = f
	return nil
}

func (u *unitScan) setCommand(words []word) error {
	program, args := words[0], words[1:]
	program.text = strings.TrimLeft(program.text, "@-:+!|")
	prefix := strings.TrimSuffix(words[0].text, program.text)
	if strings.Contains(prefix, "@") && len(args) > 0 {
		program.append, args = args[0].append, args[1:] // skip the process name
	}
	variables := !strings.Contains(prefix, ":")
	u.command = []word{u.expand(program, variables)}
	for _, w := range args {
		switch name, ok := strings.CutPrefix(w.text, "$"); {
		case w.text == ";":
			return fault(w.line, "ExecStart= has two commands")
		case ok && variables && envName.MatchString(name):
			u.command = append(u.command, u.split(w, u.env[name])...)
		default:
			u.command = append(u.command, u.expand(w, variables))
		}
	}
	return checkProgram(program, "ExecStart=")
}

// split expands the word $NAME to the words in the value of that variable.
func (u *unitScan) split(w word, v fileSetting) []word {
	if u.root != nil {
		parts, ok := unitWords(v.value)
		u.fail(onlyIf(!ok, fault(w.line, "%s has an unclosed quote", w.text)))
		return mapped(parts, func(s splice) word { return word{text: s.text, line: w.line, dynamic: v.dynamic} })
	}
	if _, used, _ := parseFlag([]word{u.command[len(u.command)-1], w}); used == 2 {
		w = u.expand(w, true)
		w.dynamic = true
		return []word{w}
	}
	u.skipped = append(u.skipped, Unplaced{w.line, w.text, "may hold more flags, which only ReadUnit reads"})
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
		switch v := u.env[strings.Trim(ref, "${}")]; {
		case ref[0] == '%':
		case !variables:
			return ref
		case ref == "$$":
			return "$"
		default:
			value, known = v.value, u.root != nil && !v.dynamic
		}
		w.dynamic = w.dynamic || !known
		return value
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
	return u.addVariables(slices.SortedFunc(maps.Values(u.env), func(a, b fileSetting) int { return cmp.Compare(a.label, b.label) }))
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
	if root := cmp.Or(u.last("RootDirectory").text, u.last("RootImage").text, "/"); root != "/" {
		return fault(0, "runs etcd with the root directory %s, so its paths differ from the host's: write the Spec by hand", root)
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

// unitDirs is systemd's search path for units and drop-ins, highest priority first.
var unitDirs = strings.Fields(`etc/systemd/system.control run/systemd/system.control run/systemd/transient
	run/systemd/generator.early etc/systemd/system etc/systemd/system.attached run/systemd/system
	run/systemd/system.attached run/systemd/generator usr/local/lib/systemd/system lib/systemd/system
	usr/lib/systemd/system run/systemd/generator.late`)

// ReadUnit reads the settings with which systemd starts etcd from the service at
// file. It follows drop-ins, ExecStart, Environment, EnvironmentFile,
// UnsetEnvironment and etcd's --config-file. root is the host's file system,
// os.DirFS("/") for this host; file is a path in it, with or without a leading slash.
//
// Relative paths, including etcd's default data directory, are resolved against
// WorkingDirectory. Spec.Unit gets the program, the user, the group, and the
// environment file if there is exactly one. Specifiers for the unit's name and for
// system directories are expanded; so are %H, %l and %m if root has their values.
//
// Every error is a [*SourceError]. A setting that depends on another specifier is
// an error, and so is a shell that starts etcd.
func ReadUnit(root fs.FS, file string) (Reading, error) {
	r, err := readUnit(root, inRoot(file))
	if err != nil {
		return Reading{}, inFile(asSource(err), "/"+inRoot(file))
	}
	return r, nil
}

func inRoot(file string) string { return strings.TrimPrefix(path.Clean("/"+file), "/") }

// openUnit reads a unit with its drop-ins and environment files.
func openUnit(root fs.FS, file string) (*unitScan, error) {
	u := &unitScan{source: &source{buffer: &buffer{}}, root: root, specifiers: specifiers(root, path.Base(file))}
	for _, name := range append([]string{file}, dropIns(root, file)...) {
		if err := u.take(name); err != nil {
			return nil, inFile(asSource(err), "/"+name)
		}
	}
	return u, u.load()
}

func readUnit(root fs.FS, file string) (Reading, error) {
	u, err := openUnit(root, file)
	if err != nil {
		return Reading{}, err
	}
	if config := u.absolute(u.configFile()); config != "" { // etcd then ignores flags and variables
		b := readText(root, config)
		r, err := Read(ConfigFile, config, b.data)
		err = cmp.Or(u.complete(&r), b.err, err)
		return r, err
	}
	u.fail(u.findSettings())
	u.fail(checkDuplicates(u.settings))
	for _, f := range filter(u.settings, func(f fileSetting) bool { return f.dynamic && f.isKnown() }) {
		u.fail(fault(f.line, "%s has %s, which only systemd can look up: write the value instead", f.label, f.value))
	}
	r, err := u.read()
	return r, cmp.Or(u.err, err)
}

func (u *unitScan) take(file string) error {
	b := readText(u.root, file)
	u.files = withEntry(u.files, "/"+file, b)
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

// dropIns returns the drop-ins of a unit, sorted by file name. If two have the same
// name, the directory's priority decides, then the more specific unit name.
// service.d has the lowest priority.
func dropIns(root fs.FS, file string) []string {
	names := []string{path.Base(file)}
	prefix, instance, isInstance := strings.Cut(strings.TrimSuffix(names[0], ".service"), "@")
	if isInstance {
		names = append(names, prefix+"@.service")
	}
	for i := strings.LastIndexByte(prefix, '-'); i > 0; i = strings.LastIndexByte(prefix[:i], '-') {
		if names = append(names, prefix[:i+1]+".service"); isInstance {
			names = append(names, prefix[:i+1]+"@"+instance+".service", prefix[:i+1]+"@.service")
		}
	}
	var specific, general []string
	for _, dir := range append(slices.Clone(unitDirs), path.Dir(file)) {
		specific = append(specific, mapped(names, func(name string) string { return path.Join(dir, name+".d") })...)
		general = append(general, path.Join(dir, "service.d"))
	}
	files := map[string]string{}
	for _, dir := range append(specific, general...) {
		list, _ := fs.ReadDir(root, dir) // most of these directories do not exist
		for _, f := range list {
			if name := f.Name(); path.Ext(name) == ".conf" && name[0] != '.' && files[name] == "" {
				files[name] = path.Join(dir, name)
			}
		}
	}
	return mapped(slices.Sorted(maps.Keys(files)), func(name string) string { return files[name] })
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
	all, _, err := parseEnvironment(b)
	for _, f := range all {
		f.readErr = inFile(f.readErr, name)
		u.env[f.label], u.inEnvFile = f, withEntry(u.inEnvFile, f.label, true)
	}
	return cmp.Or(b.err, inFile(err, name))
}

// configFile returns the value of --config-file or its variable, or "".
func (u *unitScan) configFile() string {
	file := ""
	for i := range u.command {
		if f, _, err := parseFlag(u.command[i:]); err == nil && f.name == "config-file" {
			file = f.value
		}
	}
	return cmp.Or(file, u.env["ETCD_CONFIG_FILE"].value)
}
