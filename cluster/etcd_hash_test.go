package cluster

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

// A hash without a revision would look like a learner that lacks all writes.
func FuzzKeyHash(f *testing.F) {
	for _, body := range []string{`{"header":{"revision":21},"hash":1084519789,"compact_revision":-1}`, "{}", "null", "<html>"} {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		if hash, err := parseKeyHash(http.StatusOK, body); err == nil {
			require.Positive(t, hash.Revision)
		}
		_, err := parseKeyHash(http.StatusNotFound, body)
		require.Error(t, err)
	})
}
