package kit

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// AllVersions is the switch that plays every release, and what is large, as
// .ci/run does. A plain run plays and builds [EveryRun] alone.
const AllVersions = "ETCDJOIN_ALL_VERSIONS"

// Faults is the switch that plays faults drawn at random on real servers, for as
// long as it says.
const Faults = "ETCDJOIN_FAULTS"

// EveryRun are the releases of a plain run: the newest, and the last that names
// things the old way. Each further one costs a fresh machine most of a minute.
var EveryRun = []string{"3.5.37", "3.7.4"}

// All reports whether the run plays everything.
func All() bool { return os.Getenv(AllVersions) == "1" }

// Plays reports whether the run plays a release.
func Plays(version string) bool { return All() || slices.Contains(EveryRun, version) }

// eachOf are the releases whose servers were asked for the facts that all rests on.
var eachOf = []string{"3.4.13", "3.5.16", "3.5.37", "3.6.0", "3.6.17", "3.7.4"}

// Played are the releases that a fact is shown on: two in a plain run.
func Played(t *testing.T) []string {
	t.Helper()
	if All() {
		return eachOf
	}
	t.Logf("played on %v alone; on %v with %s=1 in the environment, as .ci/run has it", EveryRun, eachOf, AllVersions)
	return EveryRun
}

// NotInEveryRun skips what takes long and shows for one more version or size
// what another test shows already.
func NotInEveryRun(t *testing.T) {
	t.Helper()
	if !All() {
		t.Skipf("played only with %s=1 in the environment, as .ci/run has it", AllVersions)
	}
}

// NewestAlone skips what a plain run plays on the newest release alone: where the others
// differ, that is shown by tests that are played on both of [EveryRun].
func NewestAlone(t *testing.T, version string) {
	t.Helper()
	if version != EveryRun[len(EveryRun)-1] {
		NotInEveryRun(t)
	}
}

// Sampled picks the rows of a table that is too large to be played whole on each release:
// with the switch on those of a plain run, and one of four on the others; without it one of
// 36. They are the same at each run.
func Sampled(t *testing.T, version string) (take func() bool) {
	t.Helper()
	of := 36
	if All() {
		of = 4
		if slices.Contains(EveryRun, version) {
			return func() bool { return true }
		}
	}
	t.Logf("one row of %d; all on %v with %s=1 in the environment, as .ci/run has it", of, EveryRun, AllVersions)
	r := rand.New(rand.NewPCG(12, 12))
	return func() bool { return r.IntN(of) == 0 }
}

// Needs skips a test of servers that a plain run does not build.
func Needs(t *testing.T, versions ...string) {
	t.Helper()
	for _, v := range versions {
		if !Plays(v) {
			t.Skipf("etcd %s is built only with %s=1 in the environment, as .ci/run has it", v, AllVersions)
		}
	}
}

// FaultsFor is how long faults are to be drawn; without the switch it skips.
func FaultsFor(t *testing.T) time.Duration {
	t.Helper()
	if os.Getenv(Faults) == "" {
		t.Skipf("played only with %s in the environment, a duration such as 10m", Faults)
	}
	d, err := time.ParseDuration(os.Getenv(Faults))
	require.NoError(t, err, Faults)
	return d
}
