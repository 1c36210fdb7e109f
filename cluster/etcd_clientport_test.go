package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const leaderVars = `{"cmdline":["etcd"],"raft.status":{"id":"a","progress":{"b":{"match":0},"a":{"match":7}}}}`

func TestParseRaftMembersAcceptsOnlyLeadersRaftStatus(t *testing.T) {
	ids, err := parseRaftMembers([]byte(leaderVars), 0xa)
	require.NoError(t, err)
	require.Equal(t, []ID{0xa, 0xb}, ids)
	for _, body := range []string{leaderVars, `{"raft.status":{"id":"b","progress":{}}}`, `{"raft.status":null}`, `<html>`} {
		_, err := parseRaftMembers([]byte(body), 0xb)
		require.Error(t, err, body)
	}
}

func FuzzRaftMembers(f *testing.F) {
	f.Add([]byte(leaderVars))
	f.Fuzz(func(t *testing.T, body []byte) {
		if ids, err := parseRaftMembers(body, 0xa); err == nil {
			require.Contains(t, ids, ID(0xa))
		}
	})
}
