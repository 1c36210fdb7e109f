package main

// This file tests both join methods with etcd's package embed. It needs no other file, so you can copy it.

import (
	"context"
	"errors"
	"net"
	"net/url"
	"testing"
	"time"

	etcdversion "go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

func TestLearnerJoinerOnEmbeddedEtcdAddsSecondVoter(t *testing.T) {
	t.Parallel()
	joinSecondMember(t, func(client cluster.Client, name string, config member.Config) (member.Joiner, error) {
		return learner.NewJoiner(client, name, config)
	})
}

// The test takes several seconds, because the cluster has no quorum while the new voter starts.
func TestVotingJoinerOnEmbeddedEtcdAddsSecondVoter(t *testing.T) {
	t.Parallel()
	joinSecondMember(t, func(client cluster.Client, name string, config member.Config) (member.Joiner, error) {
		config.AcceptNoMargin = true
		return member.NewVotingJoiner(client, name, config)
	})
}

func joinSecondMember(t *testing.T, newJoiner func(cluster.Client, string, member.Config) (member.Joiner, error)) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	first, second := newEmbeddedServer(t, "node-1"), newEmbeddedServer(t, "node-2")
	failOn(t, first.found(ctx))
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{first.config.AdvertiseClientUrls[0].String()}})
	failOn(t, err)
	defer etcd.Close()

	joiner, err := newJoiner(cluster.NewClient(etcd, cluster.ClientConfig{}), "node-2", member.Config{
		ServerVersion: version.MustParse(etcdversion.Version), // the release of the embedded etcd
		Start: func(ctx context.Context, s member.StartSpec) error {
			return second.start(ctx, s.InitialCluster, embed.ClusterStateFlagExisting)
		},
	})
	failOn(t, err)
	_, err = joiner.Join(ctx, second.config.AdvertisePeerUrls[0].String())
	failOn(t, err)

	list, err := etcd.MemberList(ctx)
	failOn(t, err)
	if len(list.Members) != 2 || list.Members[0].IsLearner || list.Members[1].IsLearner {
		t.Fatalf("got the members %v, want two voters", list.Members)
	}
}

type embeddedServer struct {
	config *embed.Config
	etcd   *embed.Etcd // nil before the start
}

func newEmbeddedServer(t *testing.T, name string) *embeddedServer {
	config := embed.NewConfig()
	config.Name, config.Dir, config.LogLevel = name, t.TempDir(), "panic"
	config.ListenPeerUrls, config.ListenClientUrls = []url.URL{reserveURL(t)}, []url.URL{reserveURL(t)}
	config.AdvertisePeerUrls, config.AdvertiseClientUrls = config.ListenPeerUrls, config.ListenClientUrls
	config.UnsafeNoFsync = true // only for temporary data
	s := &embeddedServer{config: config}
	t.Cleanup(s.stop)
	return s
}

// found starts the first member, and waits until the cluster has a version. That can take four seconds,
// and a member that starts earlier fails with "incompatible with current running cluster".
func (s *embeddedServer) found(ctx context.Context) error {
	if err := s.start(ctx, s.config.InitialClusterFromName(s.config.Name), embed.ClusterStateFlagNew); err != nil {
		return err
	}
	for s.etcd.Server.ClusterVersion() == nil && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	return ctx.Err()
}

// start starts etcd once, and waits until it is ready.
func (s *embeddedServer) start(ctx context.Context, initialCluster, state string) error {
	if s.etcd == nil {
		s.config.InitialCluster, s.config.ClusterState = initialCluster, state
		etcd, err := embed.StartEtcd(s.config)
		if err != nil {
			return &cluster.ExitError{Code: 1, Output: err.Error()} // the join repeats the start if a peer had an outdated member list
		}
		s.etcd = etcd
	}
	select {
	case <-s.etcd.Server.ReadyNotify():
		return nil
	case <-s.etcd.Server.StopNotify(): // for example, because its member was removed
		return errors.New("etcd stopped before it was ready")
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *embeddedServer) stop() {
	if s.etcd == nil {
		return
	}
	select {
	case <-s.etcd.Server.ReadyNotify():
	default:
		s.etcd.Server.HardStop() // otherwise Close waits until the server is ready
	}
	s.etcd.Close()
}

// reserveURL returns a URL with a free port, and keeps a connection on that port open. etcd can still
// listen there, but the kernel assigns the port to no other socket in the meantime.
func reserveURL(t *testing.T) url.URL {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	failOn(t, err)
	defer listener.Close()
	dialled, err := net.Dial("tcp", listener.Addr().String())
	failOn(t, err)
	accepted, err := listener.Accept()
	failOn(t, err)
	t.Cleanup(func() { failOn(t, errors.Join(dialled.Close(), accepted.Close())) })
	return url.URL{Scheme: "http", Host: listener.Addr().String()}
}

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
