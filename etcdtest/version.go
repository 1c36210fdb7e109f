package etcdtest

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/version"
)

// release returns the etcd release that a server process runs.
func (s serverSettings) release() string {
	if s.version != "" {
		return s.version
	}
	return defaultRelease(Versions(), version.Version)
}

// defaultRelease returns the newest stable release whose minor version is at most that of
// the client. known is sorted, oldest first.
func defaultRelease(known []string, client string) (release string) {
	for _, v := range known {
		if minor(v) <= minor(client) && !strings.Contains(v, "-") {
			release = v
		}
	}
	return release
}

// checkCanReadLog returns an error if s is embedded and the other release is more than one minor version
// older. etcd panics on the raft log of that release, which would end the test process.
func (s serverSettings) checkCanReadLog(of serverSettings) error {
	if s.embedded() && !of.embedded() && minor(of.version)+1 < minor(version.Version) {
		return fmt.Errorf("the embedded etcd %s panics on the log of etcd %s: use WithVersion", version.Version, of.version)
	}
	return nil
}

// minor returns the minor version, such as 6 for "3.6.18".
func minor(version string) int {
	if n := numbers(version); len(n) > 1 {
		return n[1]
	}
	return 0
}

// compareVersions orders releases; a pre-release sorts before its release.
func compareVersions(a, b string) int {
	an, ap, _ := strings.Cut(a, "-")
	bn, bp, _ := strings.Cut(b, "-")
	if c := slices.Compare(numbers(an), numbers(bn)); c != 0 {
		return c
	}
	if (ap == "") != (bp == "") {
		return cmp.Compare(len(bp), len(ap))
	}
	return cmp.Compare(ap, bp)
}

func numbers(version string) []int {
	var ns []int
	for part := range strings.SplitSeq(version, ".") {
		digits := part[:len(part)-len(strings.TrimLeft(part, "0123456789"))]
		n, err := strconv.Atoi(digits)
		if err != nil {
			break
		}
		ns = append(ns, n)
	}
	return ns
}
