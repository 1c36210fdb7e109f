package manifest

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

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
