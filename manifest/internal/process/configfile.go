package process

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
)

// OtherConfigFile returns the --config-file of a process that has opened the database, if that is another file than
// path. It returns "" without Linux's /proc, and for a process with its own mounts, which may see that file under another path.
func OtherConfigFile(database, path string) string {
	for _, pid := range all() {
		dir := procDir(pid)
		file := configFileOf(dir)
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

// configFileOf returns the value of --config-file in the arguments of a process; "" if it has none.
func configFileOf(dir string) (file string) {
	text, _ := os.ReadFile(dir + "/cmdline") // the process may have ended
	args := strings.Split(string(text), "\x00")
	for i, arg := range args[:len(args)-1] { // each argument ends with that byte
		name, value, joined := strings.Cut(arg, "=")
		if name != "--config-file" && name != "-config-file" {
			continue
		}
		if file = value; !joined {
			file = args[i+1]
		}
	}
	return file
}

func hasOpened(dir, file string) bool {
	open, _ := os.ReadDir(dir + "/fd") // another user's process shows none
	return slices.ContainsFunc(open, func(fd os.DirEntry) bool { return fspath.SameFile(dir+"/fd/"+fd.Name(), file) })
}
