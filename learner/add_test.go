package learner_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/stretchr/testify/require"
)

func TestAddThenPromoteMakesVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		spec, err := learner.Add(t.Context(), fake, "new", d, member.Config{})
		require.NoError(t, err)
		require.NoError(t, fake.Start(t.Context(), spec))
		_, err = learner.Promote(t.Context(), fake, spec.MemberID, member.Config{})
		require.NoError(t, err)
		require.Len(t, fake.LiveVoters(), 4)
		require.ElementsMatch(t, spec.Peers(), member.Peers(fake.Members()))
	})
}

func TestAddRejectsEmptyNameBeforeAnyRequest(t *testing.T) {
	fake := clustertest.New(a)
	_, err := learner.Add(t.Context(), fake, "", d, member.Config{})
	require.ErrorAs(t, err, new(*member.InputError))
	require.Empty(t, fake.Calls())
}

// The request that checks the URL fails, as it does if client ports have another CA.
func TestAddRefusesClientURLOfMemberAsPeerURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a)
		fake.Deny(clustertest.OpAsk, errors.New("x509: certificate signed by unknown authority"))
		_, err := learner.Add(t.Context(), fake, "new", fake.Members()[0].ClientURLs[0], member.Config{})
		require.ErrorIs(t, err, member.ErrURLInUse)
		require.Len(t, fake.Members(), 1)
	})
}
