package ask

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLoopbackNameIsFoundOnlyIfClusterIsElsewhere(t *testing.T) {
	hosts := map[string][]string{
		"debian": {"127.0.1.1"},
		"dual":   {"::1", "127.0.0.1"},
		"mixed":  {"127.0.1.1", "192.0.2.2"},
		"remote": {"192.0.2.1"},
	}
	lookup := func(_ context.Context, host string) ([]string, error) {
		if hosts[host] == nil {
			return nil, errors.New("no such host")
		}
		return hosts[host], nil
	}
	for _, tc := range []struct{ own, other, want string }{
		{"debian", "remote", "debian"},
		{"Debian", "192.0.2.1", "debian"},
		{"dual", "unknown", "dual"},
		{"debian", "dual", ""},
		{"debian", "localhost", ""},
		{"mixed", "remote", ""},
		{"unknown", "remote", ""},
	} {
		found := findLoopbackName(t.Context(), lookup, []string{"http://" + tc.own + ":2380"}, []string{"http://" + tc.other + ":2380"})
		assert.Equal(t, tc.want, found.Host, "%+v", tc)
	}
}
