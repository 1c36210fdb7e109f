package process

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
)

// This file reads the settings with which a running server was started.

// OtherConfigFile returns the --config-file of a process that has opened the database, if that is another file than
// path. It returns "" without Linux's /proc, and for a process with its own mounts, which may see that file under another path.
func OtherConfigFile(database, path string) string {
	for _, pid := range all() {
		dir := procDir(pid)
		file := flagOf(dir, "config-file")
		if file == "" || !fspath.SameFile(dir+"/ns/mnt", "/proc/self/ns/mnt") || !hasOpened(dir, database) {
			continue
		}
		from := "/cwd/"
		if filepath.IsAbs(file) {
			from = "/root"
		}
		if _, err := os.Stat(dir + from + file); err == nil && !fspath.SameFile(dir+from+file, path) {
			return file
		}
	}
	return ""
}

// Bootstrap returns the --initial-cluster of a process that has opened the database, and its initial cluster state.
// Both are "" without Linux's /proc, and if no such process has that flag.
func Bootstrap(database string) (initialCluster, state string) {
	for _, pid := range all() {
		dir := procDir(pid)
		initialCluster := flagOf(dir, "initial-cluster")
		if initialCluster == "" || !hasOpened(dir, database) {
			continue
		}
		environment, _ := os.ReadFile(dir + "/environ") // it is readable if the open files are
		_, rest, _ := strings.Cut("\x00"+string(environment), "\x00ETCD_INITIAL_CLUSTER_STATE=")
		variable, _, _ := strings.Cut(rest, "\x00")
		return initialCluster, cmp.Or(flagOf(dir, "initial-cluster-state"), variable)
	}
	return "", ""
}

// flagOf returns the value of a flag in the arguments of a process; "" if it has none.
func flagOf(dir, flag string) (value string) {
	text, _ := os.ReadFile(dir + "/cmdline") // the process may have ended
	args := strings.Split(string(text), "\x00")
	for i, arg := range args[:len(args)-1] { // each argument ends with that byte
		name, text, joined := strings.Cut(arg, "=")
		if name != "--"+flag && name != "-"+flag {
			continue
		}
		if value = text; !joined {
			value = args[i+1]
		}
	}
	return value
}

func hasOpened(dir, file string) bool {
	open, _ := os.ReadDir(dir + "/fd") // another user's process shows none
	return slices.ContainsFunc(open, func(fd os.DirEntry) bool { return fspath.SameFile(dir+"/fd/"+fd.Name(), file) })
}
