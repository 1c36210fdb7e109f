package manifest

import (
	"cmp"
	"io/fs"
	"maps"
	"net/url"
	"path"
	"runtime"
	"strings"
)

// architectures has systemd's names for the architectures of etcd's releases.
var architectures = map[string]string{"amd64": "x86-64", "arm64": "arm64", "ppc64le": "ppc64-le", "s390x": "s390x"}

var osReleaseSpecifiers = map[string]string{
	"%o": "ID", "%w": "VERSION_ID", "%W": "VARIANT_ID", "%B": "BUILD_ID", "%M": "IMAGE_ID", "%A": "IMAGE_VERSION",
}

// mountPath expands the specifiers in a path of a mount. An unknown specifier is kept, and makes the word dynamic.
func (u *unitScan) mountPath(text string) word {
	dynamic := false
	text = unitReference.ReplaceAllStringFunc(text, func(ref string) string {
		if ref[0] != '%' {
			return ref
		}
		if u.mountSpecifiers == nil {
			u.mountSpecifiers = u.findMountSpecifiers()
		}
		value, known := u.mountSpecifiers[ref]
		if !known {
			dynamic = true
			return ref
		}
		u.expanded.bytes += len(value)
		return only(u.withinLimits(), value)
	})
	return word{text: text, dynamic: dynamic}
}

// findMountSpecifiers returns the current values of the specifiers in systemd.unit(5). etcd's settings
// use fewer specifiers, because a Spec would keep a value that changes with a boot or an upgrade.
func (u *unitScan) findMountSpecifiers() map[string]string {
	content := func(file string) string { return strings.TrimSpace(string(readText(u.root, file).data)) }
	all := map[string]string{
		"%T": "/tmp",
		"%V": "/var/tmp",
		"%a": architectures[runtime.GOARCH],
		"%b": strings.ReplaceAll(content("proc/sys/kernel/random/boot_id"), "-", ""),
		"%v": content("proc/sys/kernel/osrelease"),
		"%q": cmp.Or(assignmentsIn(u.root, "etc/machine-info")["PRETTY_HOSTNAME"], u.specifiers["%l"]),
		"%y": "/" + u.unit.file,
		"%Y": path.Dir("/" + u.unit.file),
	}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	maps.Copy(all, u.specifiers)
	maps.Copy(all, u.managerSpecifiers())
	for _, escaped := range []string{"%i", "%j", "%p"} {
		if value, known := all[escaped]; known {
			all[strings.ToUpper(escaped)] = unescapeUnitName(value)
		}
	}
	if instance, known := all["%I"]; known {
		all["%f"] = path.Join("/", cmp.Or(instance, all["%P"]))
	}
	for _, file := range []string{"usr/lib/os-release", "etc/os-release"} { // the second file overrides the first
		if release := assignmentsIn(u.root, file); release != nil {
			for specifier, name := range osReleaseSpecifiers {
				all[specifier] = release[name]
			}
		}
	}
	return all
}

// managerSpecifiers returns the values that follow from the account of systemd itself, regardless of User=.
func (u *unitScan) managerSpecifiers() map[string]string {
	if !isUserUnit(u.unit.entry) {
		return map[string]string{
			"%h": "/root", "%u": "root", "%U": "0", "%g": "root", "%G": "0",
			"%D": "/usr/share", "%d": "/run/credentials/" + u.unit.name(),
		}
	}
	if home, _, inHome := strings.Cut(u.unit.entry, "/.config/"); inHome {
		return map[string]string{"%h": "/" + home}
	}
	return nil
}

// unescapeUnitName reverses systemd-escape(1).
func unescapeUnitName(name string) string {
	text, err := url.PathUnescape(strings.NewReplacer("-", "/", `\x`, "%").Replace(name))
	if err != nil {
		return name
	}
	return text
}

// assignmentsIn returns the variables of a file such as os-release; nil if it is unreadable.
func assignmentsIn(root fs.FS, file string) (values map[string]string) {
	all, _, _ := parseEnvironment(readText(root, file)) // systemd ignores faults too
	for _, f := range all {
		values = withEntry(values, f.label, f.value)
	}
	return values
}
