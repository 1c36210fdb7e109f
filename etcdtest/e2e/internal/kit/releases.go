package kit

import (
	"slices"
	"testing"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/version"
)

// Releases lists the tested releases. A default run uses only [DefaultReleases].
var Releases = []Release{
	{Name: "3.4.13"},
	{Name: "3.5.0"},
	{Name: "3.5.16"},
	{Name: "3.5.37"},
	{Name: "3.6.0"},
	{Name: "3.6.18"},
	{Name: "3.7.5"},
	{Name: "3.8.0-alpha.0", reported: "3.7.0-beta.0"},
}

// RepeatedReleases is [Repetitions] for all of [Releases].
func RepeatedReleases(t *testing.T) []Release {
	var names []string
	for _, r := range Releases {
		names = append(names, r.Name)
	}
	chosen := Repetitions(t, names...)
	return slices.DeleteFunc(slices.Clone(Releases), func(r Release) bool { return !slices.Contains(chosen, r.Name) })
}

type Release struct {
	Name     string
	reported string // the version that the servers report, if it differs from Name
}

func (r Release) Version() version.Version {
	if r.reported != "" {
		return version.MustParse(r.reported)
	}
	return version.MustParse(r.Name)
}

// SnapshotSettings returns the server flags and the raft index at which a joiner receives a snapshot.
// Before 3.5.14, etcd always keeps 5000 log entries.
func SnapshotSettings(release string) (flags etcdtest.ServerOption, index uint64) {
	short := "--snapshot-catchup-entries=100"
	switch v := version.MustParse(release); {
	case !v.AtLeast(version.MustParse("3.5.14")):
		return etcdtest.WithArgs("--snapshot-count=100"), 6000
	case !v.AtLeast(version.MustParse("3.6.0")):
		short = "--experimental-snapshot-catchup-entries=100"
	}
	return etcdtest.WithArgs("--snapshot-count=200", short), 1000
}

// AsProcess runs a server as a process. A Status request during its removal can cause a panic (etcd
// PR #22205), which in an embedded server would end all tests.
var AsProcess = etcdtest.WithVersion("3.7.5")
