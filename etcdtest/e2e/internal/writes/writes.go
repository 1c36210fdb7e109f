// Package writes checks for lost writes in tests that have their own writers. It is separate from package kit,
// because the program on the test hosts must not link etcd's server.
package writes

import "testing"

// RequireStored requires that each acknowledged key is among the stored keys. It fails with the words of
// etcdtest.Writers.Check, by which .ci/retries recognises a failure that it must not retry.
func RequireStored(t testing.TB, acknowledged, stored []string) {
	t.Helper()
	isStored := map[string]bool{}
	for _, key := range stored {
		isStored[key] = true
	}
	var lost []string
	for _, key := range acknowledged {
		if !isStored[key] {
			lost = append(lost, key)
		}
	}
	if len(lost) > 0 {
		t.Fatalf("%d acknowledged writes are lost, the first is %s", len(lost), lost[0])
	}
}

// RequireCount is like RequireStored for a test that knows only the numbers of keys. They must be equal.
func RequireCount(t testing.TB, acknowledged, stored int) {
	t.Helper()
	if stored != acknowledged {
		t.Fatalf("acknowledged writes are lost, or others have appeared: %d keys instead of %d", stored, acknowledged)
	}
}
