package manifest

import (
	"cmp"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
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
		w.set(variable(flag)+"="+newValue, w.dynamic && newValue == value)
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
