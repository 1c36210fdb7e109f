package systemd

import (
	"path"
	"regexp"
	"strings"
)

// userDir matches the directories in which a user's systemd finds units. The first part may have any
// parent, because variables such as XDG_CONFIG_HOME move it.
var userDir = regexp.MustCompile(`(^|/)(systemd/user(\.control|\.attached)?|run/user/\d+/systemd)/`)

// These expressions match the user's directory in the path of a unit.
var (
	homeDir    = regexp.MustCompile(`^(.+)/\.(config|local/share)/systemd/`)
	runtimeDir = regexp.MustCompile(`^run/user/\d+`)
)

// userSearchPath is the default search path of a user's systemd, highest priority first. %h is the
// user's home directory, and %t is the runtime directory.
var userSearchPath = strings.Fields(`%h/.config/systemd/user.control %t/systemd/user.control %t/systemd/transient
	%t/systemd/generator.early %h/.config/systemd/user etc/xdg/systemd/user etc/systemd/user %t/systemd/user
	run/systemd/user %t/systemd/generator %h/.local/share/systemd/user usr/local/share/systemd/user
	usr/share/systemd/user usr/local/lib/systemd/user usr/lib/systemd/user %t/systemd/generator.late`)

// isUserUnit reports whether file belongs to a user's systemd, which has other directories.
func isUserUnit(file string) bool { return userDir.MatchString(file) }

// home returns the home directory that contains the unit; "" if there is none.
func (u Unit) home() string {
	if match := homeDir.FindStringSubmatch(u.Entry); match != nil {
		return match[1]
	}
	return ""
}

// searchPath returns the search path of the systemd that runs u. It has a user's own directories only if
// the path of the unit shows them.
func (u Unit) searchPath() (dirs []string) {
	if !isUserUnit(u.Entry) {
		return SearchPath
	}
	own := map[string]string{"%h": u.home(), "%t": runtimeDir.FindString(u.Entry)}
	for _, dir := range userSearchPath {
		first, rest, _ := strings.Cut(dir, "/")
		switch parent, isOwn := own[first]; {
		case !isOwn:
			dirs = append(dirs, dir)
		case parent != "":
			dirs = append(dirs, path.Join(parent, rest))
		}
	}
	return dirs
}
