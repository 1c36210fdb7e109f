package kit

import (
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/version"
)

// Releases are what the suites are played on; a plain run has those of [EveryRun].
var Releases = []Release{
	{Name: "3.4.13"},
	{Name: "3.5.0"},
	{Name: "3.5.16"},
	{Name: "3.5.37"},
	{Name: "3.6.0"},
	{Name: "3.6.17"},
	{Name: "3.7.4"},
	{Name: "3.8.0-alpha.0", says: "3.7.0-beta.0"},
}

type Release struct {
	Name string
	says string // what the servers call themselves; empty: by their name
}

func (r Release) Version() version.Version {
	if r.says != "" {
		return version.MustParse(r.says)
	}
	return version.MustParse(r.Name)
}

// BySnapshot is what it takes for a joiner of this release to get a snapshot and not the
// log: flags of the servers, and the raft index to put. Before 3.5.14 the log reaches
// back 5000 entries whatever the flags say.
func BySnapshot(release string) (flags etcdtest.ServerOption, index uint64) {
	short := "--snapshot-catchup-entries=100"
	switch v := version.MustParse(release); {
	case !v.AtLeast(version.MustParse("3.5.14")):
		return etcdtest.WithArgs("--snapshot-count=100"), 6000
	case !v.AtLeast(version.MustParse("3.6.0")):
		short = "--experimental-snapshot-catchup-entries=100"
	}
	return etcdtest.WithArgs("--snapshot-count=200", short), 1000
}

// Outside makes a server a process: one that is asked for its Status while it is
// removed panics (etcd PR #22205), and would take the tests with it.
var Outside = etcdtest.WithVersion("3.7.4")
