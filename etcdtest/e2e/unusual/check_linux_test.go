package unusual_test

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/writes"
)

// This file checks the cluster with etcd's own client, so that the table does not depend on the library's reports.

// checkVoters requires that each expected voter accepts a write, and lists exactly those voters. A voter must have kept
// its ID, unless the last call has added it. removed is the ID that this call has removed; 0 if there is none.
func (s *site) checkVoters(removed cluster.ID) {
	for m := range s.voters {
		s.write(m, 1)
		var list *clientv3.MemberListResponse
		s.request(m, func(ctx context.Context, etcd *clientv3.Client) (err error) {
			list, err = etcd.MemberList(ctx)
			return err
		})
		if s.voters[m] == 0 {
			s.voters[m] = cluster.ID(list.Header.MemberId)
		}
		require.Equal(s.t, s.voters[m], cluster.ID(list.Header.MemberId), "the member ID of %s", m.name)
		require.NotEqual(s.t, removed, s.voters[m], "the member ID of %s", m.name)

		var want, got []string
		for voter := range s.voters {
			want = append(want, fmt.Sprint(voter.name, []string{voter.peerURL}, " learner: ", false))
		}
		for _, listed := range list.Members {
			got = append(got, fmt.Sprint(listed.Name, listed.PeerURLs, " learner: ", listed.IsLearner))
		}
		require.ElementsMatch(s.t, want, got, "the member list of %s", m.name)
	}
}

// write puts new keys through m.
func (s *site) write(m *machine, keys int) {
	wanted := len(s.acknowledged) + keys
	s.request(m, func(ctx context.Context, etcd *clientv3.Client) error {
		for len(s.acknowledged) < wanted {
			key := fmt.Sprint("key-", len(s.acknowledged))
			if _, err := etcd.Put(ctx, key, ""); err != nil {
				return err
			}
			s.acknowledged = append(s.acknowledged, key)
		}
		return nil
	})
}

func (s *site) requireNoLostWrite() {
	for m := range s.voters {
		var read *clientv3.GetResponse
		s.request(m, func(ctx context.Context, etcd *clientv3.Client) (err error) {
			read, err = etcd.Get(ctx, "key-", clientv3.WithPrefix())
			return err
		})
		var stored []string
		for _, kv := range read.Kvs {
			stored = append(stored, string(kv.Key))
		}
		writes.RequireStored(s.t, s.acknowledged, stored)
	}
}

// request calls send with a client for m's own address. It repeats that after an error, because an election can drop a request.
func (s *site) request(m *machine, send func(context.Context, *clientv3.Client) error) {
	config := clientv3.Config{Endpoints: []string{m.address + ":2379"}, Logger: zap.NewNop()}
	var err error
	if strings.HasPrefix(m.clientURL, "https:") {
		config.TLS, err = callerFiles.Config()
		require.NoError(s.t, err)
	}
	etcd, err := clientv3.New(config)
	require.NoError(s.t, err)
	defer etcd.Close()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
		err = send(ctx, etcd)
		cancel()
		if err == nil {
			return
		}
	}
	s.t.Fatalf("%s%s does not serve clients: %v\n%s", failureMark, m.name, err, m.etcdLogTail())
}
