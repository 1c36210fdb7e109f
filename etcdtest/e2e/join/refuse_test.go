package join_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

func acceptNoMargin(c *member.Config) { c.AcceptNoMargin = true }

const unsupportedText = "etcd learner mode is not supported by this etcd version"

func TestJoinOnEtcd33RefusesLearnersButAddsVoters(t *testing.T) {
	t.Parallel()
	kit.SkipUnlessBuilt(t, "3.3.27", "3.4.13")
	c := etcdtest.Start(t, 1, etcdtest.WithVersion("3.3.27"))
	list := func() []string { return kit.MemberStrings(t, c.Client()) }
	refusesLearner := func(t *testing.T, names ...string) {
		t.Helper()
		s := c.NewServer("learner")
		e := kit.RequireRefused(t, list, member.ErrUnsupported, func(ctx context.Context) error {
			_, err := kit.JoinLearner(t, ctx, c, s, kit.ForbidStart(t))
			return err
		})
		assert.Contains(t, e.Error(), unsupportedText)
		assert.Contains(t, e.Error(), "3.3.27")
		for _, name := range names {
			assert.Contains(t, e.Error(), name)
		}
		kit.RequireWritable(t, c)
	}
	refusesLearner(t, "voter-1", c.Endpoints()[0])

	second := c.NewServer("second")
	kit.RequireRefused(t, list, member.ErrQuorumAtRisk, func(ctx context.Context) error {
		_, err := kit.JoinVoter(t, ctx, c, second, kit.ForbidStart(t))
		return err
	})
	for i, s := range []*etcdtest.Server{second, c.NewServer("third")} {
		change := []func(*member.Config){acceptNoMargin}[:1-i] // only the second voter needs AcceptNoMargin
		r, err := kit.JoinVoter(t, kit.Within(t, time.Minute), c, s, change...)
		require.NoError(t, err)
		assert.Equal(t, i+2, r.Voters)
		assert.False(t, r.Serving.IsZero())
	}
	refusesLearner(t, "voter-1", "second", "third")

	// During a rolling upgrade, learners are refused while any member runs 3.3.
	for _, s := range []*etcdtest.Server{c.Servers()[0], second} {
		s.Stop()
		s.UseVersion("3.4.13")
		require.NoError(t, s.Start(""))
		require.NoError(t, s.WaitServing(t.Context()))
	}
	refusesLearner(t, "third")

	// The guard reads the version on the peer port if the client port does not respond to this host.
	hung, _ := kit.HungURL(t)
	client := cluster.NewClient(c.Client(), cluster.ClientConfig{Endpoints: func(m cluster.Member) []string {
		if m.Name == "third" {
			return []string{hung}
		}
		return m.ClientURLs
	}})
	defer client.Close()
	e := kit.RequireRefused(t, list, member.ErrUnsupported, func(ctx context.Context) error {
		_, err := kit.JoinWith(t, ctx, kit.AsLearner, client, c.NewServer("fourth"), kit.ForbidStart(t))
		return err
	})
	assert.Regexp(t, "third.* runs 3.3.27", e)
}

func TestJoinRefusesToRestartVoterWithLostData(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 3)
	lost := c.Servers()[1]
	// The cases share one cluster, so the wipe comes last.
	for _, tc := range []struct {
		name  string
		setup func()
	}{
		{"voter runs with another data directory", func() {}},
		{"voter was wiped", func() { lost.Kill(); lost.Wipe() }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.setup()
			for method, newJoiner := range map[string]kit.JoinMethod{"learner": kit.AsLearner, "voter": kit.AsVoter} {
				t.Run(method, func(t *testing.T) {
					e := kit.RequireRefused(t, func() []string { return kit.MemberStrings(t, c.Client()) }, member.ErrDataLost, func(ctx context.Context) error {
						_, err := kit.JoinWith(t, ctx, newJoiner, kit.NewClient(c), lost, kit.ForbidStart(t), func(c *member.Config) {
							c.DataDir = manifest.DataDir{Dir: t.TempDir()}
						})
						return err
					})
					assert.NotZero(t, e.MemberID)
					assert.NotEmpty(t, e.Hint)
				})
			}
			kit.RequireWritable(t, c)
		})
	}
}

func TestJoinRefusesNameURLOrDataOfAnotherMember(t *testing.T) {
	t.Parallel()
	c, other := etcdtest.Start(t, 1), etcdtest.Start(t, 1)
	voter := c.Servers()[0]
	id := cluster.ID(kit.MemberOf(t, c, voter).ID).String()
	for name, tc := range map[string]struct {
		name, peerURL string // if empty, the joiner keeps its own name or URL
		dataDir       string
		wantErr       error
		wantText      string
	}{
		"data of another cluster":             {dataDir: other.Servers()[0].Dir, wantErr: member.ErrForeignData, wantText: "of cluster"},
		"data of another member":              {dataDir: voter.Dir, wantErr: member.ErrAddress, wantText: id},
		"a name that is taken":                {name: voter.Name, wantErr: member.ErrNameTaken, wantText: id},
		"voter's URL with localhost":          {peerURL: strings.Replace(voter.PeerURL, "127.0.0.1", "localhost", 1), wantErr: member.ErrURLTaken, wantText: voter.PeerURL},
		"voter's URL with another scheme":     {peerURL: strings.Replace(voter.PeerURL, "http:", "https:", 1), wantErr: member.ErrURLTaken, wantText: voter.PeerURL},
		"voter's URL as IPv4-mapped IPv6":     {peerURL: strings.Replace(voter.PeerURL, "127.0.0.1", "[::ffff:127.0.0.1]", 1), wantErr: member.ErrOtherName, wantText: id},
		"voter's URL together with a new URL": {peerURL: voter.PeerURL + ",http://127.0.0.1:1", wantErr: member.ErrURLTaken, wantText: voter.PeerURL},
	} {
		t.Run(name, func(t *testing.T) {
			s := c.NewServer("joiner")
			if tc.name != "" {
				s.Name = tc.name
			}
			if tc.peerURL != "" {
				s.PeerURL = tc.peerURL
			}
			e := kit.RequireRefused(t, func() []string { return kit.MemberStrings(t, c.Client()) }, tc.wantErr, func(ctx context.Context) error {
				_, err := kit.JoinLearner(t, ctx, c, s, kit.ForbidStart(t), func(cfg *member.Config) {
					if tc.dataDir != "" {
						cfg.DataDir = manifest.DataDir{Dir: tc.dataDir}
					}
				})
				return err
			})
			assert.Contains(t, e.Error(), tc.wantText)
			assert.NotEmpty(t, e.Hint)
		})
	}
}
