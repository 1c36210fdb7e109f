package join_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

func rootWithLoginLater(t *testing.T, c *etcdtest.Cluster) cluster.Client {
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: c.Endpoints(), Username: "root", Password: "secret of root", LoginLater: true})
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// joinAndAt joins s, and calls do at the event of this kind.
func joinAndAt(t *testing.T, client cluster.Client, s *etcdtest.Server, kind member.Kind, do func()) error {
	_, err := kit.JoinWith(t, kit.Within(t, time.Minute), kit.AsLearner, client, s, kit.OnDisk(s), kit.OnEvent(kind, func(member.Event) { do() }))
	return err
}

func TestJoinWithPasswordSurvivesSwitchOfAuth(t *testing.T) {
	t.Parallel()
	for name, login := range map[string]func(*testing.T, *etcdtest.Cluster) cluster.Client{
		"LoginLater": rootWithLoginLater,
		"NewClient": func(t *testing.T, c *etcdtest.Cluster) cluster.Client {
			return cluster.NewClient(kit.AsUser(t, c, "root"), cluster.ClientConfig{})
		},
	} {
		for _, kind := range []member.Kind{member.Adding, member.Started, member.Promoting, member.GotVote} {
			t.Run(fmt.Sprint(name, "/", kind), func(t *testing.T) {
				c := kit.StartSlow(t, 1)
				client := login(t, c)
				require.NoError(t, joinAndAt(t, client, c.NewServer("second"), kind, func() { kit.EnableAuth(t, c) }))
				require.NoError(t, joinAndAt(t, client, c.NewServer("third"), kind, func() {
					_, err := kit.AsUser(t, c, "root").AuthDisable(t.Context())
					require.NoError(t, err)
				}))
			})
		}
	}
}

func TestJoinWithoutPasswordIsDeniedAfterAuthEnableAndResumesWithIt(t *testing.T) {
	c := kit.StartSlow(t, 1)
	s := c.NewServer("second")
	require.ErrorIs(t, joinAndAt(t, kit.NewClient(c), s, member.Started, func() { kit.EnableAuth(t, c) }), cluster.ErrDenied)
	require.NoError(t, joinAndAt(t, rootWithLoginLater(t, c), s, member.Started, func() {}))
}
