package main

import (
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// unchecked is the baseline of the calls. It does the same job with etcd's requests and the child process alone.
var unchecked = method{name: "no check"}

// foundUnchecked starts a new cluster on h.
func foundUnchecked(ctx context.Context, h *host) error {
	args, err := h.newMember(initialCluster(h)).Args()
	if err != nil {
		return err
	}
	return startUnchecked(ctx, h, append(args, "--initial-cluster-state=new")...)
}

// startUnchecked starts the server unless it runs with these arguments, and waits until it serves.
func startUnchecked(ctx context.Context, h *host, args ...string) error {
	if err := h.process.Start(ctx, args...); err != nil {
		return err
	}
	return h.awaitServing(ctx)
}

// bootUnchecked starts the server from the file that the hooks have written.
func bootUnchecked(ctx context.Context, h *host) error {
	return startUnchecked(ctx, h, "--config-file="+h.file)
}

// restartUnchecked restarts one server after the other, so that the cluster keeps its quorum.
func restartUnchecked(ctx context.Context, hosts ...*host) error {
	for _, h := range hosts {
		if err := errors.Join(h.process.Stop(ctx), bootUnchecked(ctx, h)); err != nil {
			return err
		}
	}
	return nil
}

// joinUnchecked adds h as a learner, promotes it as soon as etcd allows that, and waits until it serves.
// members lists all hosts of the cluster, including h.
func (s *site) joinUnchecked(ctx context.Context, h *host, members ...*host) error {
	added, err := s.etcd.MemberAddAsLearner(ctx, h.address.PeerURLs())
	if err != nil {
		return err
	}
	err = eachMillisecond(ctx, func() bool {
		_ = h.start(ctx, initialCluster(members...)) // the server exits if it reads an outdated member list from a voter
		_, err := s.etcd.MemberPromote(ctx, added.Member.ID)
		return err == nil
	})
	if err != nil {
		return err
	}
	return h.awaitServing(ctx)
}

// replaceUnchecked replaces the member id with h, which is in s.hosts already. It removes a running member
// last. It removes a dead one first, because etcd's default check refuses an add while a voter is down.
func (s *site) replaceUnchecked(ctx context.Context, id cluster.ID, old, h *host) error {
	if old.process.Running() {
		if err := s.joinUnchecked(ctx, h, append([]*host{old}, s.hosts...)...); err != nil {
			return err
		}
		_, err := s.etcd.MemberRemove(ctx, uint64(id))
		return err
	}
	if _, err := s.etcd.MemberRemove(ctx, uint64(id)); err != nil {
		return err
	}
	return s.joinUnchecked(ctx, h, s.hosts...)
}

// leaveUnchecked removes the member id, and stops its server on h.
func (s *site) leaveUnchecked(ctx context.Context, id cluster.ID, h *host) error {
	if _, err := s.etcd.MemberRemove(ctx, uint64(id)); err != nil {
		return err
	}
	return h.process.Stop(ctx)
}
