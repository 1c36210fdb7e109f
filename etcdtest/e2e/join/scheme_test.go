package join_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

func TestErrorNamesTLSIfEndpointHasNoScheme(t *testing.T) {
	t.Parallel()
	address := strings.TrimPrefix(etcdtest.Start(t, 1, etcdtest.WithTLS()).Endpoints()[0], "https://")
	client := cluster.NewClient(kit.Dial(t, clientv3.Config{Endpoints: []string{address}}), cluster.ClientConfig{})
	t.Cleanup(client.Close)
	assert.EventuallyWithT(t, func(c *assert.CollectT) {
		_, err := cluster.Look(t.Context(), client)
		assert.ErrorContains(c, err, "this port uses TLS")
	}, time.Minute, 100*time.Millisecond)
}

func TestJoinRejectsEndpointWithWrongSchemeOrPeerPort(t *testing.T) {
	t.Parallel()
	plain, secure := etcdtest.Start(t, 1), etcdtest.Start(t, 1, etcdtest.WithTLS())
	for name, tc := range map[string]struct {
		c    *etcdtest.Cluster
		cfg  clientv3.Config
		hint string
	}{
		"http URL for a TLS port":                          {secure, clientv3.Config{Endpoints: []string{strings.Replace(secure.Endpoints()[0], "https:", "http:", 1)}}, "use an https URL"},
		"https URL for a plain port":                       {plain, clientv3.Config{Endpoints: []string{strings.Replace(plain.Endpoints()[0], "http:", "https:", 1)}, TLS: secure.ClientTLS()}, "use an http URL"},
		"a peer port":                                      {plain, clientv3.Config{Endpoints: []string{plain.Servers()[0].PeerURL}}, "use the client port"},
		"a peer port with TLS, and the peers' certificate": {secure, clientv3.Config{Endpoints: []string{secure.Servers()[0].PeerURL}, TLS: secure.PeerTLS()}, "use the client port"},
	} {
		t.Run(name, func(t *testing.T) {
			client := cluster.NewClient(kit.Dial(t, tc.cfg), cluster.ClientConfig{})
			t.Cleanup(client.Close)
			e := kit.RequireRefused(t, func() []string { return kit.MemberStrings(t, tc.c.Client()) }, cluster.ErrEndpoint, func(ctx context.Context) error {
				_, err := kit.JoinWith(t, ctx, kit.AsLearner, client, tc.c.NewServer("joiner"), kit.ForbidStart(t))
				return err
			})
			assert.Contains(t, e.Hint, tc.hint)
		})
	}
}
