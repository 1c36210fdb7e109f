package process

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
)

// This file reads the settings with which a running server was started.

// OtherConfigFile returns the --config-file of an etcd that has opened the database, if that is another file than
// path. It returns "" without Linux's /proc, and for a process with its own mounts, which may see that file under another path.
func OtherConfigFile(database, path string) string {
	for _, dir := range serversOf(database) {
		file := flagOf(dir, "config-file")
		if file == "" || !fspath.SameFile(dir+"/ns/mnt", "/proc/self/ns/mnt") {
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

// Bootstrap returns the --initial-cluster of an etcd that has opened the database, and its initial cluster state.
// Both are "" without Linux's /proc, and if no such process has that flag.
func Bootstrap(database string) (initialCluster, state string) {
	for _, dir := range serversOf(database) {
		initialCluster := flagOf(dir, "initial-cluster")
		if initialCluster == "" {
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

// etcdName matches the name of etcd's program in /proc. That name may include the release.
var etcdName = regexp.MustCompile(`^etcd(-v?\d.*)?\n$`)

// serversOf returns the directories in /proc of each etcd that has opened the database. It omits this program and
// those with other names, because the flags of a program that embeds etcd can have another meaning.
func serversOf(database string) (dirs []string) {
	for _, pid := range all() {
		dir := procDir(pid)
		name, _ := os.ReadFile(dir + "/comm") // the process may have ended
		if etcdName.Match(name) && pid != os.Getpid() && hasOpened(dir, database) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// hasOpened compares the inode numbers in /proc first, because the stat of a file on a hung mount would block.
func hasOpened(dir, file string) bool {
	own, err := os.OpenFile(file, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe would block
	if err != nil {
		return false
	}
	defer own.Close()
	inode := inodeOf("/proc/self", strconv.FormatUint(uint64(own.Fd()), 10))
	open, _ := os.ReadDir(dir + "/fd") // another user's process shows none
	return slices.ContainsFunc(open, func(fd os.DirEntry) bool {
		return inodeOf(dir, fd.Name()) == inode && fspath.SameFile(dir+"/fd/"+fd.Name(), file)
	})
}

// inodeOf returns the inode number of an open file of a process; "" before Linux 5.14.
func inodeOf(dir, fd string) string {
	info, _ := os.ReadFile(dir + "/fdinfo/" + fd) // the process may have closed the file
	_, rest, _ := strings.Cut(string(info), "\nino:")
	inode, _, _ := strings.Cut(rest, "\n")
	return inode
}
