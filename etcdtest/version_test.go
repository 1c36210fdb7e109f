package etcdtest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestVersionsAreOrdered(t *testing.T) {
	assert.True(t, slices.IsSortedFunc(Versions(), compareVersions))
	for _, tc := range []struct {
		a, b string
		want int
	}{
		{"3.5.9", "3.5.10", -1},
		{"3.6.0", "3.5.37", 1},
		{"3.8.0-alpha.0", "3.8.0", -1},
		{"3.8.0-alpha.0", "3.7.5", 1},
		{"3.8.0-alpha.0", "3.8.0-beta.0", -1},
		{"3.6.0", "3.6.0", 0},
	} {
		assert.Equal(t, tc.want, compareVersions(tc.a, tc.b), "%s, %s", tc.a, tc.b)
		assert.Equal(t, -tc.want, compareVersions(tc.b, tc.a), "%s, %s", tc.b, tc.a)
	}
	assert.Equal(t, 8, minor("3.8.0-alpha.0"))
}
