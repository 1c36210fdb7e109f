package kit

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// AllVersions names the environment variable that enables all releases and the slow tests, as in
// .ci/run. A default run builds and tests only [EveryRun].
const AllVersions = "ETCDJOIN_ALL_VERSIONS"

// Faults names the environment variable that enables the random fault test and sets its duration.
const Faults = "ETCDJOIN_FAULTS"

// EveryRun lists the releases of a default run: the newest, and the last with the old flag names.
// Each release takes almost a minute to build.
var EveryRun = []string{"3.5.37", "3.7.4"}

// All reports whether [AllVersions] is set.
func All() bool { return os.Getenv(AllVersions) == "1" }

// Plays reports whether this run tests the release.
func Plays(version string) bool { return All() || slices.Contains(EveryRun, version) }

// eachOf lists the releases on which the library's assumptions about etcd were verified.
var eachOf = []string{"3.4.13", "3.5.16", "3.5.37", "3.6.0", "3.6.17", "3.7.4"}

// Played returns the releases on which to test an assumption about etcd: two in a default run.
func Played(t *testing.T) []string {
	t.Helper()
	if All() {
		return eachOf
	}
	t.Logf("played on %v alone; on %v with %s=1 in the environment, as .ci/run has it", EveryRun, eachOf, AllVersions)
	return EveryRun
}

// NotInEveryRun skips the test unless [AllVersions] is set. Use it for slow variants of other
// tests.
func NotInEveryRun(t *testing.T) {
	t.Helper()
	if !All() {
		t.Skipf("played only with %s=1 in the environment, as .ci/run has it", AllVersions)
	}
}

// NewestAlone skips all releases except the newest in a default run. Other tests cover the
// differences between the releases of [EveryRun].
func NewestAlone(t *testing.T, version string) {
	t.Helper()
	if version != EveryRun[len(EveryRun)-1] {
		NotInEveryRun(t)
	}
}

// Sampled selects a fixed sample of the rows of a large table. A default run takes one row in 36.
// With [AllVersions], it takes all rows for the releases of [EveryRun] and one in four for the
// others.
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

// FaultsFor returns the duration in [Faults]. It skips the test if the variable is unset.
func FaultsFor(t *testing.T) time.Duration {
	t.Helper()
	if os.Getenv(Faults) == "" {
		t.Skipf("played only with %s in the environment, a duration such as 10m", Faults)
	}
	d, err := time.ParseDuration(os.Getenv(Faults))
	require.NoError(t, err, Faults)
	return d
}
