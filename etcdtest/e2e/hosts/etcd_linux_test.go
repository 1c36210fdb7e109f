package hosts_test

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/writes"
)

const keyPrefix = "test/"

func (h *host) peerURL() string   { return cmp.Or(h.peerScheme, h.scheme) + "://" + h.address + ":2380" }
func (h *host) clientURL() string { return h.scheme + "://" + h.address + ":2379" }

func (s *site) dial(endpoints ...string) *clientv3.Client {
	reconnect := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: time.Second, Multiplier: 1, MaxDelay: time.Second}, MinConnectTimeout: 5 * time.Second}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints, TLS: s.ca.clientConfig(), Logger: zap.NewNop(),
		DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 5 * time.Second,
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(reconnect)},
	})
	require.NoError(s.t, err)
	return client
}

// client connects only to this host's etcd.
func (h *host) client() *clientv3.Client {
	if h.etcd == nil {
		h.etcd = h.site.dial(h.clientURL())
	}
	return h.etcd
}

func (h *host) closeClient() {
	if h.etcd != nil {
		h.etcd.Close()
		h.etcd = nil
	}
}

func (h *host) put(key string) {
	h.t.Helper()
	h.site.await("a write on "+h.name, func(ctx context.Context) error {
		_, err := h.client().Put(ctx, keyPrefix+key, "")
		return err
	})
}

// outgrowLog writes more entries than the installer's servers keep, so that a joiner needs a snapshot.
func (h *host) outgrowLog() {
	for range 350 {
		h.put("filler")
	}
}

// keys returns the test's keys by a linearizable read.
func (h *host) keys() (keys []string) {
	h.t.Helper()
	h.site.await("a read on "+h.name, func(ctx context.Context) error {
		response, err := h.client().Get(ctx, keyPrefix, clientv3.WithPrefix())
		if err != nil {
			return err
		}
		for _, kv := range response.Kvs {
			keys = append(keys, strings.TrimPrefix(string(kv.Key), keyPrefix))
		}
		return nil
	})
	return keys
}

func (h *host) memberList() (list *clientv3.MemberListResponse) {
	h.t.Helper()
	h.keys() // the member list of etcd 3.4 is not linearizable
	h.site.await("the member list of "+h.name, func(ctx context.Context) (err error) {
		list, err = h.client().MemberList(ctx)
		return err
	})
	return list
}

func (h *host) memberID() cluster.ID { return cluster.ID(h.memberList().Header.MemberId) }

// memberIDs returns the member ID of each host.
func (s *site) memberIDs() (ids []cluster.ID) {
	s.t.Helper()
	for _, h := range s.hosts {
		ids = append(ids, h.memberID())
	}
	return ids
}

// members returns the peer URLs of the members that this host's etcd lists.
func (h *host) members() (voters, learners []string) {
	h.t.Helper()
	for _, m := range h.memberList().Members {
		if m.IsLearner {
			learners = append(learners, m.PeerURLs...)
		} else {
			voters = append(voters, m.PeerURLs...)
		}
	}
	return voters, learners
}

// requireCluster requires that the hosts are the only members, are voters, and have the same keys.
// It returns these keys.
func (s *site) requireCluster(hosts ...*host) []string {
	s.t.Helper()
	var want []string
	for _, h := range hosts {
		want = append(want, h.peerURL())
		h.put("from-" + h.name)
	}
	keys := hosts[0].keys()
	for _, h := range hosts {
		voters, learners := h.members()
		require.ElementsMatch(s.t, want, voters, "voters on %s", h.name)
		require.Empty(s.t, learners, "learners on %s", h.name)
		require.Equal(s.t, keys, h.keys(), "keys on %s and %s", hosts[0].name, h.name)
	}
	return keys
}

// requireWrites is requireCluster, and first requires that each host has the acknowledged keys.
func (s *site) requireWrites(acknowledged []string, hosts ...*host) {
	s.t.Helper()
	for _, h := range hosts {
		writes.RequireStored(s.t, acknowledged, h.keys())
	}
	s.requireCluster(hosts...)
}

// startWrites writes new keys to the hosts. The result stops that and returns the acknowledged keys.
func (s *site) startWrites(hosts ...*host) (stop func() []string) {
	ctx, cancel := context.WithCancel(s.t.Context())
	acknowledged := make([][]string, len(hosts))
	var writers sync.WaitGroup
	s.writeRounds++
	round := s.writeRounds
	for i, h := range hosts {
		client := s.dial(h.clientURL())
		writers.Go(func() {
			defer client.Close()
			for n := 0; ctx.Err() == nil; n++ {
				key := fmt.Sprint(h.name, "/", round, "/", n)
				write, done := context.WithTimeout(s.t.Context(), 2*time.Second)
				if _, err := client.Put(write, keyPrefix+key, ""); err == nil {
					acknowledged[i] = append(acknowledged[i], key)
				}
				done()
				time.Sleep(200 * time.Millisecond)
			}
		})
	}
	s.t.Cleanup(writers.Wait)
	return func() []string {
		cancel()
		writers.Wait()
		all := slices.Concat(acknowledged...)
		require.NotEmpty(s.t, all, "acknowledged writes")
		s.logf("%d writes were acknowledged", len(all))
		return all
	}
}

// awaitPeerPort waits for a response that needs no quorum.
func (h *host) awaitPeerPort() {
	h.t.Helper()
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: h.site.ca.clientConfig(), DisableKeepAlives: true}}
	h.site.await("the peer port of "+h.name, func(context.Context) error {
		response, err := client.Get(h.peerURL() + "/members")
		if err != nil {
			return err
		}
		return response.Body.Close()
	})
}

// etcdPID returns the ID of the running etcd process.
func (h *host) etcdPID() string {
	h.t.Helper()
	return h.run("pidof etcd")
}

// awaitLog waits until the journal or a pod's log has a line of etcd that matches pattern.
func (h *host) awaitLog(pattern string) {
	h.t.Helper()
	h.await(fmt.Sprintf("grep -qsE '%s' <(journalctl -qa -u etcd) /var/log/pods/*/etcd/*.log", pattern))
}

// metric returns the sum of a metric's series on the installer's server.
func (h *host) metric(name string) (sum float64) {
	h.t.Helper()
	_, err := fmt.Sscan(h.run("busybox wget -qO- http://127.0.0.1:2381/metrics | awk '/^"+name+"[ {]/ {sum += $2} END {print sum+0}'"), &sum)
	require.NoError(h.t, err)
	return sum
}
