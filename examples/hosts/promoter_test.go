package hosts

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// Four servers start without waiting for their promotion. Each of them runs a Promoter.
func TestServersPromoteEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		tend := func(s Server) { go func() { ended <- s.Tend(ctx, func(member.Event) {}) }() }
		tend(Server{Etcd: fake})
		for name, url := range map[string]string{"m2": b, "m3": c, "m4": d, "m5": e} {
			s := Server{Etcd: fake, Name: name, PeerURL: url, Host: machine(fake.Host(url))}
			require.NoError(t, s.Start(within(t, time.Hour)))
			tend(s)
		}
		time.Sleep(time.Minute)
		assert.Len(t, voters(fake), 5)

		written := len(fake.Writes())
		for _, m := range fake.Members() { // a power cut
			fake.Kill(m.ID)
		}
		for name, url := range map[string]string{"m1": a, "m2": b, "m3": c, "m4": d, "m5": e} {
			s := Server{Etcd: fake, Name: name, PeerURL: url, Host: machine(fake.Host(url))}
			require.NoError(t, s.Start(within(t, time.Minute)), name)
		}
		time.Sleep(time.Minute)
		assert.True(t, fake.HasQuorum())
		assert.Len(t, fake.Writes(), written, "a restart must not change the membership")
		stop()
		for range 5 {
			require.ErrorIs(t, <-ended, context.Canceled)
		}
	})
}
