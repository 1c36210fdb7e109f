package hosts

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// A reinstalled machine has its old name and peer URL. etcd would panic at each start under the old ID.
func TestNoExampleStartsWipedVoterUnderItsOldID(t *testing.T) {
	const wiped cluster.ID = 3
	for name, run := range map[string]func(context.Context, *testing.T, *clustertest.Cluster, member.Config){
		"Boot": func(ctx context.Context, _ *testing.T, fake *clustertest.Cluster, host member.Config) {
			_, _ = Boot(ctx, fake, "m3", c, host, nil)
		},
		"JoinAPI": func(_ context.Context, t *testing.T, fake *clustertest.Cluster, _ member.Config) {
			status, _ := postJoin(t, JoinAPI{Etcd: fake}, `{"Name":"m3","PeerURL":"`+c+`"}`)
			assert.Equal(t, http.StatusConflict, status)
		},
		"Manager": func(ctx context.Context, _ *testing.T, fake *clustertest.Cluster, _ member.Config) {
			_, _ = Manager{Etcd: fake, Backup: func(context.Context) error { return nil }}.Add(ctx, "m3", c, fake.HostOf(wiped))
		},
		"Reconciler": func(ctx context.Context, _ *testing.T, fake *clustertest.Cluster, host member.Config) {
			r, object := Reconciler{Etcd: fake, Pod: func(EtcdMember) member.Config { return host }}, &EtcdMember{Name: "m3", PeerURL: c}
			for range 5 {
				time.Sleep(r.Reconcile(ctx, object))
			}
		},
		"Server": func(ctx context.Context, _ *testing.T, fake *clustertest.Cluster, host member.Config) {
			_ = Server{Etcd: fake, Name: "m3", PeerURL: c, Host: host}.Start(ctx)
		},
		"Sidecar": func(ctx context.Context, _ *testing.T, fake *clustertest.Cluster, host member.Config) {
			_, _ = Sidecar{Etcd: fake, Name: "m3", PeerURL: c, Host: host}.Run(ctx, wiped)
		},
		"Standby": func(ctx context.Context, _ *testing.T, fake *clustertest.Cluster, host member.Config) {
			_, _ = Standby{Etcd: fake, Name: "m3", PeerURL: c, Host: host}.Ready(ctx)
		},
		"TwoPhases": func(ctx context.Context, _ *testing.T, fake *clustertest.Cluster, host member.Config) {
			p := TwoPhases{Etcd: fake, Name: "m3", PeerURL: c, Host: host}
			_ = p.Prepare(ctx)
			_, _ = p.Finish(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				fake.Wipe(wiped)
				time.Sleep(time.Minute)
				host := fake.HostOf(wiped)
				run(within(t, 5*time.Minute), t, fake, machine(host))
				data, _ := host.Inspect(t.Context())
				assert.NotEqual(t, wiped, data.MemberID)
				assert.Nil(t, host.Exited(t.Context()))
			})
		})
	}
}
