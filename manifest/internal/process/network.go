package process

import "os"

// InNetworkOfSystemd reports whether process 1 is systemd, and this program has the same network namespace.
// It is false without the right to inspect that process, and in a container with process IDs of its own.
func InNetworkOfSystemd() bool {
	name, _ := os.ReadFile("/proc/1/comm") // other systems have no such files
	theirs, _ := os.Readlink("/proc/1/ns/net")
	own, _ := os.Readlink("/proc/self/ns/net")
	return string(name) == "systemd\n" && own != "" && own == theirs
}

// OnSystemdHost is like [InNetworkOfSystemd], but accepts weaker evidence if this program may not inspect process 1.
func OnSystemdHost() bool {
	if _, err := os.Readlink("/proc/1/ns/net"); err == nil {
		return InNetworkOfSystemd()
	}
	_, err := os.Stat("/run/systemd/system") // sd_booted(3) makes the same check
	return err == nil
}
