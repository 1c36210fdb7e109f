package rebuild

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func TestDroppedMemberWithUnreadableClusterIDCausesWarning(t *testing.T) {
	grown := cluster.DataInfo{ClusterID: 7, MemberID: 1, Members: []cluster.Member{{ID: 1}, {ID: 2}}}
	for f, want := range map[finding]string{
		{verdict: unchecked, err: errors.New("bad certificate")}: "cannot check.*bad certificate",
		{verdict: hasLeader}:               "cannot check.*login",
		{verdict: hasLeader, clusterID: 7}: "^$",
		{verdict: noLeader}:                "^$",
		{verdict: noResponse}:              "^$",
	} {
		warning, err := checkDroppedMember(f, grown)
		require.NoError(t, err)
		assert.Regexp(t, want, warning)
	}
}
