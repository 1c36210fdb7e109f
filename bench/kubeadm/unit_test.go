package kubeadm

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const app = "k8s.io/kubernetes/cmd/kubeadm/app/"

// Only the tests in testdata/etcd_test.go run the library. kubeadm's own tests use mocks or a
// dry run; they show that the callers still compile and that the remaining code still works.
func TestKubeadmUnitTestsPassWithLibraryAsEtcdClient(t *testing.T) {
	if original {
		t.Skip("needs the adapter")
	}
	events, err := goTestPatched(t.TempDir(), "-json", app+"util/etcd", app+"phases/etcd", app+"phases/upgrade", app+"cmd/phases/...")
	passed := checkEvents(t, events)
	require.NoError(t, err)
	for _, group := range []string{"adapter", "util/etcd", "phases/etcd", "phases/upgrade", "cmd/phases/reset"} {
		assert.Positive(t, passed[group], "passed tests of %s", group)
	}
	t.Logf("passed (only the group adapter runs the library): %v", passed)
}

// checkEvents reports each failure and skipped test in the output of go test -json. It returns
// the number of passed tests per package, with the adapter's tests as a separate group.
func checkEvents(t *testing.T, events string) map[string]int {
	t.Helper()
	passed, output := map[string]int{}, map[string]string{}
	for decoder := json.NewDecoder(strings.NewReader(events)); decoder.More(); {
		var e struct{ Action, Package, ImportPath, Test, Output string }
		require.NoError(t, decoder.Decode(&e))
		group := strings.TrimPrefix(e.Package+e.ImportPath, app)
		if strings.HasPrefix(e.Test, "TestAdapter") {
			group = "adapter"
		}
		name := strings.TrimSpace(group + " " + e.Test)
		switch {
		case e.Output != "":
			output[name] += e.Output
		case e.Action == "pass" && e.Test != "":
			passed[group]++
		case e.Action == "skip" && e.Test != "", e.Action == "fail", e.Action == "build-fail":
			t.Errorf("%s: %s\n%s", name, e.Action, output[name])
		}
	}
	return passed
}
