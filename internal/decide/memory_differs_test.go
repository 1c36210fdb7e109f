package decide

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStoredDifferencesKeepTheirMeaning(t *testing.T) {
	for stored, want := range map[string]struct {
		differs   Differences
		shortfall Shortfall
	}{
		"":                  {},
		"other-keys":        {differs: Differences{Keys: true}},
		"other-users":       {differs: Differences{Users: true}},
		"other-revisions":   {differs: Differences{Revisions: true}},
		"uncompared":        {differs: Differences{Pending: true}},
		"fewer-revisions 1": {shortfall: Shortfall{Member: 4, Voter: 1}},
		"other-keys,other-users,more-revisions 1": {
			Differences{Keys: true, Users: true}, Shortfall{Member: 4, Voter: 1, Surplus: true},
		},
	} {
		var j Journal
		j.Restore(Memory{Ours: 4, Differs: stored}, time.Now())
		require.Equal(t, want.differs, j.Entry.Differs, stored)
		require.Equal(t, want.shortfall, j.Shortfall, stored)
		require.Equal(t, stored, j.Memory(time.Now()).Differs)
	}
}
