// Package writes checks for a lost write in the examples' tests that store a single key.
package writes

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// RequireStored requires that a read on the named member has found its key. It fails with the words of
// etcdtest.Writers.Check, by which .ci/retries recognises a failure that it must not retry.
func RequireStored(t testing.TB, read *clientv3.GetResponse, member string) {
	t.Helper()
	if read.Count == 0 {
		t.Fatalf("acknowledged writes are lost on %s", member)
	}
}
