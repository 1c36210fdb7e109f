package model

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

var errUntrustedServer = errors.New("tls: failed to verify certificate: x509: certificate signed by unknown authority")

func TestOnlyStepsAndPromoterGuessThatCAFileHasChanged(t *testing.T) {
	for name, tc := range map[string]struct {
		call      func(context.Context, program) error
		longLived bool
	}{
		"Join":       {entryPoints["Join"], false},
		"Plan":       {func(ctx context.Context, p program) error { _, err := p.joiner.Plan(ctx, newURL); return err }, false},
		"Step":       {entryPoints["Step"], true},
		"RemoveStep": {removalsOf(3)["RemoveStep"], true},
		"Promoter": {func(ctx context.Context, p program) error {
			promoter, err := learner.NewPromoter(p.client, 0, p.config)
			if err == nil {
				_, err = promoter.Tend(ctx)
			}
			return err
		}, true},
	} {
		for fault, tlsErr := range map[string]error{"untrusted server": errUntrustedServer, "rejected client": errUnknownCA} {
			t.Run(name+"/"+fault, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := threeVoters()
					for _, op := range []clustertest.Op{clustertest.OpList, clustertest.OpListAt, clustertest.OpEndpoints} {
						c.Deny(op, tlsErr)
					}
					err := tc.call(within(t, time.Minute), newProgram(t, c, member.Config{Start: c.Start}))
					require.ErrorIs(t, err, tlsErr)
					guesses := tc.longLived && errors.Is(tlsErr, errUntrustedServer)
					assert.Equal(t, guesses, strings.Contains(err.Error(), classify.StaleCAGuess), err)
				})
			})
		}
	}
}

func TestPromoterAppendsGuessOfChangedCAFileIfOnlyLearnerIsUntrusted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &rejectedClient{Cluster: threeVoters(), by: []cluster.ID{newID}, err: errUntrustedServer}
		c.Restart(c.AddRaw(cluster.Member{PeerURLs: []string{newURL}, Learner: true}))
		promoter, err := learner.NewPromoter(c, 0, member.Config{})
		require.NoError(t, err)
		tended, err := promoter.Tend(t.Context())
		require.NoError(t, err)
		require.Len(t, tended, 1)
		assert.ErrorContains(t, tended[0].Why, classify.AdviceOnNewServer(errUntrustedServer.Error())+"; "+classify.StaleCAGuess)
	})
}
