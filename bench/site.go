package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A site is a cluster of three hosts. The first is the leader before each measurement. Each method changes a follower
// of its own, because the baseline does not update the files that the hooks keep on a host.
type site struct {
	*bench
	size    string            // the amount of data, for the titles of the figures
	servers *etcdtest.Cluster // reserves the ports
	etcd    *clientv3.Client  // of the first host
	hosts   []*host
	created int  // the number of hosts so far, including replaced ones
	written bool // whether clients write to the first host during each call
}

// newSite loads the data into one server, which then becomes the first host. The other two join it.
func (b *bench) newSite(size string, loadData func(*etcdtest.Cluster)) *site {
	c := b.startToReuse(1)
	loadData(c)
	first := c.Servers()[0]
	first.Stop()
	s := &site{bench: b, size: size, servers: c}
	s.hosts = []*host{s.hostAt(first), s.another(), s.another()}
	ctx, cancel := context.WithTimeout(b.Context(), callTimeout)
	defer cancel()
	for _, h := range s.hosts {
		b.must(s.joinOn(ctx, h))
	}
	s.etcd = c.ClientFor(first)
	return s
}

// another returns a host that is no member yet.
func (s *site) another() *host {
	s.created++
	return s.hostAt(s.servers.NewServer(fmt.Sprint("host-", s.created)))
}

// hostAt returns a host that accepts a change right after the previous one; see startToReuse.
func (s *site) hostAt(address *etcdtest.Server) *host {
	h := s.newHost(s.servers, address)
	h.spec.Settings["strict-reconfig-check"] = "false"
	return h
}

// follower returns the index of the host that a method changes.
func follower(w method) int { return pick(w.name == ours.name, 1, 2) }

// dialed passes a client without open connections to do, as a program that has just started.
func (s *site) dialed(do func(cluster.Client) error) error {
	var endpoints []string
	for _, h := range s.hosts {
		endpoints = append(endpoints, h.address.ClientURL)
	}
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: endpoints})
	if err != nil {
		return err
	}
	defer client.Close()
	return do(client)
}

// withJoiner passes a new joiner with the ready-made hooks of h to do.
func withJoiner[R any](s *site, h *host, do func(*learner.LearnerJoiner) (R, error)) error {
	return s.dialed(func(client cluster.Client) error {
		j, err := learner.NewJoiner(client, h.address.Name, h.config())
		if err == nil {
			_, err = do(j)
		}
		return err
	})
}

func (s *site) joinOn(ctx context.Context, h *host) error {
	return withJoiner(s, h, func(j *learner.LearnerJoiner) (member.Result, error) { return j.Join(ctx, h.address.PeerURL) })
}

// settle waits until all hosts serve and the first is the leader. It fails if the cluster has another member.
func (s *site) settle(ctx context.Context) {
	for _, h := range s.hosts {
		s.must(h.awaitServing(ctx))
	}
	s.moveLeader(ctx, s.hosts[0])
	if list, err := s.etcd.MemberList(ctx); err != nil || len(list.Members) != len(s.hosts) {
		s.Fatalf("the cluster must have %d members, but the request for its list returned %v, %v", len(s.hosts), list, err)
	}
}

func (s *site) moveLeader(ctx context.Context, to *host) {
	s.must(s.dialed(func(client cluster.Client) error {
		_, err := member.MoveLeader(ctx, client, s.id(ctx, to), member.Config{Observe: func(member.Event) {}})
		return err
	}))
}

// id returns the ID of the member on h.
func (s *site) id(ctx context.Context, h *host) cluster.ID {
	list, err := s.etcd.MemberList(ctx)
	s.must(err)
	for _, m := range list.Members {
		if slices.Contains(m.PeerURLs, h.address.PeerURL) {
			return cluster.ID(m.ID)
		}
	}
	s.Fatalf("%s is not in the member list", h.address.Name)
	return 0
}

// initialCluster returns the value of --initial-cluster for these hosts.
func initialCluster(hosts ...*host) string {
	var pairs []string
	for _, h := range hosts {
		pairs = append(pairs, h.address.Name+"="+h.address.PeerURL)
	}
	return strings.Join(pairs, ",")
}

// wipe stops the server and deletes its data. It keeps the files of the hooks.
func (s *site) wipe(ctx context.Context, h *host) {
	s.must(h.process.Stop(ctx))
	h.address.Wipe()
}

// timed measures one call, and its effect on the site's writers.
func (s *site) timed(title string, w method, call func() error) {
	if !s.written {
		s.timeCall(title, w, call)
		return
	}
	stall, failed := stalled(s.writesAround(s.servers, ordinaryPause, func() { s.timeCall(title, w, call) }), warmUp)
	s.result.add(s.row(title), callStall, "ms", w, ms(stall))
	s.result.add(s.row(title), failedWrites, "", w, float64(failed))
}

// timeCall also records whether a server has had the publish wait in the call.
func (s *site) timeCall(title string, w method, call func() error) {
	waits := func() (n int) {
		for _, h := range s.hosts {
			n += publishWaits(h.log())
		}
		return n
	}
	earlier, began := waits(), time.Now()
	if err := call(); err != nil {
		s.Fatalf("%s, %s: %w", s.row(title), w.name, err)
	}
	s.result.add(s.row(title), callTime, "ms", w, ms(time.Since(began)))
	s.result.add(s.row(title), callWaits, "", w, float64(min(1, waits()-earlier)))
}

func (s *site) row(title string) string { return title + ", " + s.size }
