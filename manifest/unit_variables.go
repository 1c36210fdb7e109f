package manifest

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
)

// serviceDirs has the options for which systemd creates a directory and sets a variable.
var serviceDirs = []struct{ option, variable, parent string }{
	{"StateDirectory", "STATE_DIRECTORY", "/var/lib"},
	{"RuntimeDirectory", "RUNTIME_DIRECTORY", "/run"},
	{"CacheDirectory", "CACHE_DIRECTORY", "/var/cache"},
	{"LogsDirectory", "LOGS_DIRECTORY", "/var/log"},
	{"ConfigurationDirectory", "CONFIGURATION_DIRECTORY", "/etc"},
}

var (
	credentialOptions = strings.Fields("LoadCredential LoadCredentialEncrypted SetCredential SetCredentialEncrypted ImportCredential")
	// runtimeVariables depend on the start or on systemd's release. See systemd.exec(5).
	runtimeVariables = strings.Fields(`PATH LANG TERM USER SHELL TMPDIR INVOCATION_ID JOURNAL_STREAM LOG_NAMESPACE NOTIFY_SOCKET PIDFILE
		SYSTEMD_EXEC_PID MANAGERPID WATCHDOG_PID WATCHDOG_USEC LISTEN_PID LISTEN_FDS LISTEN_FDNAMES FDSTORE XDG_RUNTIME_DIR
		MEMORY_PRESSURE_WATCH MEMORY_PRESSURE_WRITE`)
	systemdConfigDirs = strings.Fields("etc/systemd run/systemd usr/local/lib/systemd lib/systemd usr/lib/systemd")
)

// variable returns a variable of the service; its label is "" if nothing sets it.
func (u *unitScan) variable(name string) fileSetting {
	if f, found := u.env[name]; found {
		return f
	}
	return u.supplied[name]
}

// supplyVariables finds the variables that systemd sets. A later source overrides an earlier one.
func (u *unitScan) supplyVariables() {
	u.supplyUnknown(runtimeVariables...)
	if !isUserUnit(u.unit.entry) {
		u.supplyDefaults()
	}
	u.supplyUnknown(u.changedBeforeStart()...)
	u.supplyAccount()
	u.supplyDirs()
	for _, name := range u.texts("PassEnvironment") {
		if u.supplied[name].label == "" {
			u.supplyUnknown(name)
		}
	}
}

// supply sets a variable. An empty value that is dynamic stands for an unknown one.
func (u *unitScan) supply(name, value string, dynamic bool) {
	f := variableSetting(name, value, 0)
	f.dynamic, f.none = dynamic, f.none && !dynamic
	f.write = func(string, string) {
		u.fail(fault(0, "%s comes from systemd's own environment, and cannot be changed there: set it in the unit", name))
	}
	u.supplied = withEntry(u.supplied, name, f)
}

func (u *unitScan) supplyUnknown(names ...string) {
	for _, name := range names {
		u.supply(name, "", true)
	}
}

// supplyDefaults applies DefaultEnvironment= of system.conf and its drop-ins.
func (u *unitScan) supplyDefaults() {
	var main []string
	for _, dir := range systemdConfigDirs {
		if file := dir + "/system.conf"; main == nil && readText(u.root, file).err == nil {
			main = []string{file}
		}
	}
	var assignments []string
	for _, file := range append(main, confFiles(u.root, mapped(systemdConfigDirs, func(dir string) string { return dir + "/system.conf.d" }))...) {
		options, _ := parseSection(readText(u.root, file), "[Manager]") // systemd ignores faults too
		for _, o := range filter(options, func(o unitOption) bool { return o.name == "DefaultEnvironment" }) {
			if assignments = append(assignments, o.texts()...); o.value == "" {
				assignments = nil
			}
		}
	}
	for _, text := range assignments {
		w := u.expand(word{text: text}, false)
		if name, value, ok := strings.Cut(w.text, "="); ok {
			u.supply(name, value, w.dynamic)
		}
	}
}

// changedBeforeStart returns the variables that ExecStartPre= passes to "systemctl set-environment".
func (u *unitScan) changedBeforeStart() (names []string) {
	for _, o := range u.options["ExecStartPre"] {
		_, arguments, _ := strings.Cut(o.value, " set-environment ")
		for argument := range strings.FieldsSeq(arguments) {
			if name, _, ok := strings.Cut(strings.TrimLeft(argument, `\"'`), "="); ok {
				names = append(names, name)
			}
		}
	}
	return names
}

// supplyAccount sets the variables that follow from User=. They are unknown for a user outside
// /etc/passwd, and HOME is also unknown if it is /, which some releases of systemd omit.
func (u *unitScan) supplyAccount() {
	user := u.last("User").text
	if user+u.last("DynamicUser").text+u.last("SetLoginEnvironment").text == "" && !isUserUnit(u.unit.entry) {
		return
	}
	u.supplyUnknown("USER", "LOGNAME", "HOME")
	for line := range strings.Lines("root::0:0::/root:\n" + string(readText(u.root, "etc/passwd").data)) {
		if entry := strings.Split(line, ":"); user != "" && len(entry) == 7 && (entry[0] == user || entry[2] == user) {
			u.supply("USER", entry[0], false)
			u.supply("LOGNAME", entry[0], false)
			if home := path.Clean(entry[5]); path.IsAbs(home) && home != "/" && u.last("SetLoginEnvironment").text == "" {
				u.supply("HOME", home, false)
			}
			return
		}
	}
}

// supplyDirs sets the variables of StateDirectory= and similar options. With several directories the
// value is unknown, because their order depends on systemd's release.
func (u *unitScan) supplyDirs() {
	for _, d := range serviceDirs {
		switch dirs := u.texts(d.option); {
		case len(dirs) == 0:
		case len(dirs) > 1 || isUserUnit(u.unit.entry):
			u.supplyUnknown(d.variable)
		default:
			w := u.expand(word{text: dirs[0]}, false)
			dir, _, _ := strings.Cut(w.text, ":") // the rest names a symbolic link
			u.supply(d.variable, path.Join(d.parent, dir), w.dynamic)
		}
	}
	if slices.ContainsFunc(credentialOptions, func(option string) bool { return u.options[option] != nil }) {
		u.supply("CREDENTIALS_DIRECTORY", "/run/credentials/"+u.unit.name(), isUserUnit(u.unit.entry))
	}
}

// texts returns the words of all assignments of an option, before expansion.
func (u *unitScan) texts(option string) []string {
	return slices.Concat(mapped(u.options[option], unitOption.texts)...)
}

// variables returns the variables of the unit's files, and the etcd settings that only systemd
// supplies, sorted by name. It requires the flags in u.settings.
func (u *unitScan) variables() []fileSetting {
	all := slices.Collect(maps.Values(u.env))
	for name, f := range u.supplied {
		if f.isKnown() && u.env[name].label == "" && u.get(f.canonical()).label == "" {
			all = append(all, f)
		}
	}
	return slices.SortedFunc(slices.Values(all), func(a, b fileSetting) int { return cmp.Compare(a.label, b.label) })
}

// unsetInDataDirs returns the references such as ${NAME} in --data-dir and --wal-dir to variables
// that nothing sets.
func (u *unitScan) unsetInDataDirs() (refs []string) {
	words := u.options["ExecStart"][0].words
	for i := range words {
		if f, _, err := parseFlag(words[i:]); err == nil && (f.name == "data-dir" || f.name == "wal-dir") {
			refs = append(refs, unitReference.FindAllString(f.value, -1)...)
		}
	}
	return filter(refs, func(ref string) bool {
		return strings.HasPrefix(ref, "${") && u.variable(strings.Trim(ref, "${}")).label == ""
	})
}
