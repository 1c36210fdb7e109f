package datadir

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMountIsClonedOnlyWithCapabilityAndWithoutFilter(t *testing.T) {
	for status, want := range map[string]bool{
		"CapEff:\t000001ffffffffff\nSeccomp:\t0\nSeccomp_filters:\t0\n": true,
		"CapEff:\t0000000000200000\n":                                   true,
		"CapEff:\t000001ffffffffff\nSeccomp:\t2\n":                      false,
		"CapPrm:\t000001ffffffffff\nCapEff:\t000001ffffdfffff\n":        false,
		"": false,
	} {
		assert.Equal(t, want, mayCloneMount(status), status)
	}
}
