package version

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestGuardAcceptsReleasesThatSupportLearners(t *testing.T) {
	for name, tc := range map[string]struct {
		versions []string
		lowest   string
	}{
		"first release with learners": {[]string{"3.4.0"}, "3.4.0"},
		"same version on all servers": {[]string{"3.5.16", "3.5.16", "3.5.16"}, "3.5.16"},
		"during an upgrade":           {[]string{"3.6.1", "3.5.35"}, "3.5.35"},
		"future release":              {[]string{"3.8.0-alpha.0"}, "3.8.0-alpha.0"},
	} {
		t.Run(name, func(t *testing.T) {
			silent := []Server{{Member: 9, Endpoint: "http://c:2379"}}
			passed, err := Guard(Seen{Answered: servers(tc.versions...), Silent: silent})
			require.NoError(t, err)
			assert.Equal(t, MustParse(tc.lowest), passed.Lowest)
			assert.Equal(t, silent, passed.Unknown, "the caller must be able to warn")
			require.Len(t, passed.Versions, len(tc.versions))
			for i, v := range tc.versions {
				assert.Equal(t, MustParse(v), passed.Versions[i])
			}
		})
	}
}

func TestGuardFailsIfAnyServerLacksLearnerSupport(t *testing.T) {
	for name, versions := range map[string][]string{
		"etcd 3.3":                              {"3.3.27"},
		"etcd 2.3":                              {"2.3.8"},
		"first of three servers is too old":     {"3.3.27", "3.5.16", "3.5.16"},
		"last of three servers is too old":      {"3.5.16", "3.5.16", "3.3.27"},
		"a release candidate":                   {"3.4.0-rc.4"},
		"another server has an invalid version": {"not_decided", "3.3.27"},
	} {
		t.Run(name, func(t *testing.T) {
			passed, err := Guard(Seen{Answered: servers(versions...)})
			require.ErrorIs(t, err, ErrLearnerUnsupported)
			require.ErrorIs(t, fmt.Errorf("wrapped: %w", err), ErrLearnerUnsupported)
			var old *UnsupportedError
			require.ErrorAs(t, err, &old)
			assert.Len(t, old.Servers, 1)
			assert.Zero(t, passed, "the result must be empty after an error")
		})
	}
}

func TestUnsupportedErrorListsTooOldMembersWithVersions(t *testing.T) {
	_, err := Guard(Seen{Answered: []Server{
		{Member: 0x8e9e05c52164694d, Name: "cp-1", Endpoint: "https://10.0.0.1:2379", Version: "3.3.27"},
		{Member: 2, Endpoint: "https://10.0.0.2:2379", Version: "3.5.16"},
		{Member: 3, Version: "3.3.26"},
	}})
	assert.EqualError(t, err, "etcd learner mode is not supported by this etcd version: "+
		"member 8e9e05c52164694d (cp-1) at https://10.0.0.1:2379 runs 3.3.27, member 3 runs 3.3.26; learners need 3.4.0 or later")
}

func TestGuardFailsIfNoServerResponded(t *testing.T) {
	_, err := Guard(Seen{})
	require.ErrorIs(t, err, ErrNoVersion)

	_, err = Guard(Seen{Silent: []Server{{Member: 1, Endpoint: "http://a:1"}, {Member: 0xab}}})
	require.ErrorIs(t, err, ErrNoVersion)
	assert.ErrorContains(t, err, "no response from member 1 at http://a:1, member ab")
}

func TestGuardRefusesUnparsableVersion(t *testing.T) {
	for name, text := range map[string]string{"empty": "", "not decided": "not_decided", "a branch": "3.5", "a word": "unknown"} {
		t.Run(name, func(t *testing.T) {
			_, err := Guard(Seen{Answered: servers("3.5.16", text)})
			var bad *ParseError
			require.ErrorAs(t, err, &bad)
			assert.ErrorContains(t, err, "member 2: ")
			assert.NotErrorIs(t, err, ErrLearnerUnsupported)
		})
	}
}

// servers are members 1, 2, … that run these versions.
func servers(versions ...string) []Server {
	list := make([]Server, len(versions))
	for i, v := range versions {
		list[i] = Server{Member: uint64(i + 1), Version: v}
	}
	return list
}
