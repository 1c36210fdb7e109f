package member_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

func TestJoinWarnsOfSeveralHostsUnlessTheyBelongToOneMachine(t *testing.T) {
	for hosts, warns := range map[string]bool{
		"198.51.100.4 [2001:db8::4]":              false,
		"198.51.100.4 198.51.100.5":               true,
		"198.51.100.4 198.51.100.5 [2001:db8::4]": true,
		"198.51.100.4 m5.example":                 true,
	} {
		withVoters(t, 2, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			urls := "http://" + strings.ReplaceAll(hosts, " ", ":2380,http://") + ":2380"
			assert.Equal(t, warns, warnsOfHosts(t, ctx, wrap.Networked{Cluster: fake}, urls), hosts)
			assert.Equal(t, strings.Contains(hosts, "example"), warnsOfHosts(t, ctx, fake, urls), "this host has all addresses of %s", hosts)
		})
	}
}

func warnsOfHosts(t *testing.T, ctx context.Context, client cluster.Client, peerURLs string) bool {
	j, err := learner.NewJoiner(client, "m4", member.Config{})
	require.NoError(t, err)
	plan, err := j.Plan(ctx, peerURLs)
	require.NoError(t, err)
	return strings.Contains(strings.Join(plan.Warnings, "\n"), "hosts: all must lead to this member")
}

func TestJoinWarnsOfLoopbackClientURLOnlyIfOtherMembersHaveRoutableOnes(t *testing.T) {
	for _, onlyOne := range []bool{true, false} {
		withVoters(t, 2, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			fake.SetClientURLs(2, loopbackClientURL)
			fake.OwnEndpoints("http://10.0.0.1:2379")
			fake.Route(loopbackClientURL, 1)
			if !onlyOne {
				advertiseLoopback(fake, 1)
			}
			events := eventTexts{}
			_, err := learner.Add(ctx, fake, "m3", peerURL(3), member.Config{Observe: events.observe})
			require.NoError(t, err)
			assert.Equal(t, onlyOne, strings.Contains(events.warnings(), "using its peer port instead"), events.warnings())
		})
	}
}

// Each member advertises a Service beside its own URL, and the Service leads to the first member.
func TestDeadMemberBehindSharedURLIsNoWrongServer(t *testing.T) {
	const service = "http://service:2379"
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		for _, m := range fake.Members() {
			fake.SetClientURLs(m.ID, m.ClientURLs[0], service)
		}
		fake.Route(service, 1)
		fake.Kill(3)
		s, err := cluster.Look(ctx, fake)
		require.NoError(t, err)
		assert.Empty(t, s.WrongServers())
		require.Len(t, s.Ailing(), 1)
		assert.NotErrorIs(t, s.Ailing()[0], cluster.ErrWrongServer)

		fake.SetClientURLs(3, service) // the member has no URL of its own
		fake.SetClientURLs(1, service)
		s, err = cluster.Look(ctx, fake)
		require.NoError(t, err)
		assert.Len(t, s.WrongServers(), 1)
	})
}

func TestJoinWarnsOfUnknownVersionOfVoterThatItKeeps(t *testing.T) {
	withVoters(t, 5, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SetVersion(0, "3.7.5")
		fake.SetStrict(false)
		fake.Kill(4)
		fake.Kill(5)
		events := eventTexts{}
		config := member.Config{Start: fake.Start, Observe: events.observe, SameName: member.ReplaceIfDead}
		_, err := etcdjoin.Join(ctx, fake, "m5", peerURL(6), config)
		require.NoError(t, err)
		assert.Regexp(t, `\(m4\) .* did not report its version`, events.warnings())
		assert.NotRegexp(t, `\(m5\) .* did not report its version`, events.warnings())
	})
}

func TestJoinThatUpgradesStoppedVoterOfEtcd34WarnsOfEmptyPasswords(t *testing.T) {
	for release, warns := range map[string]bool{"3.5.37": true, "3.4.45": false} {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			fake.SetVersion(0, "3.4.45")
			fake.Kill(3)
			events := eventTexts{}
			log, logger := newLog(slog.LevelWarn)
			joiner := joinerAt(t, fake, "m3", peerURL(3), func(c *member.Config) {
				c.ServerVersion, c.Observe, c.Logger = version.MustParse(release), events.observe, logger
			})
			_, err := joiner.Join(ctx, peerURL(3))
			require.NoError(t, err)
			assert.Equal(t, warns, strings.Contains(events.warnings(), "empty password"), release)
			assert.Equal(t, warns, strings.Contains(log.String(), "change no password"), release)
		})
	}
}
