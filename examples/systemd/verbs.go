package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

var verbs = map[string]func(host, context.Context) error{
	"":                      host.boot,
	"found":                 host.found,
	"apply":                 func(h host, ctx context.Context) error { return h.apply(ctx, false) },
	"apply --accept-outage": func(h host, ctx context.Context) error { return h.apply(ctx, true) },
	"leave":                 host.leave,
}

type host struct {
	name, peerURL string
	client        cluster.Client
	spec          manifest.Spec
	config        member.Config
	state         manifest.Pending
	exec          manifest.Runner
}

// boot makes this host a voter. It never founds a cluster: a wiped founder cannot distinguish
// a new installation from a cluster that is down, and would create a second one.
func (h host) boot(ctx context.Context) error {
	config := h.config
	config.Rejoin = true // for a wiped disk
	_, err := etcdjoin.Join(ctx, h.client, h.name, h.peerURL, config)
	return err
}

// found starts the first member. It refuses to create a cluster if etcd responds on another host.
func (h host) found(ctx context.Context) error {
	config := h.config
	config.Start = func(ctx context.Context, start member.StartSpec) error {
		if start.Restart && h.serves(ctx) { // only apply may restart a running member with new settings
			return nil
		}
		return h.config.Start(ctx, start)
	}
	first := manifest.Founding{Name: h.name, PeerURLs: []string{h.peerURL}, Known: h.client, Pending: h.state}
	_, err := first.Ensure(ctx, config)
	return err
}

// apply stops etcd before it calls Join, because Join leaves a running voter unchanged.
// It omits Rejoin, which would add a host that has left.
func (h host) apply(ctx context.Context, acceptOutage bool) error {
	if err := h.mayStop(ctx, acceptOutage); err != nil {
		return fmt.Errorf("etcd was not restarted: %w", err)
	}
	for _, unit := range []string{"etcd-boot", "etcd"} { // a waiting boot call still has the old settings
		if err := h.exec(ctx, "systemctl", "stop", unit); err != nil {
			return err
		}
	}
	if _, err := etcdjoin.Join(ctx, h.client, h.name, h.peerURL, h.config); err != nil {
		return fmt.Errorf("etcd may be down on this host, so leave the other hosts unchanged: %w", err)
	}
	return nil
}

// mayStop checks the Spec, the cluster's health, and that the quorum survives without this member.
func (h host) mayStop(ctx context.Context, acceptOutage bool) error {
	peerURLs := []string{h.peerURL}
	if err := h.spec.Check(manifest.Environment, cluster.Member{Name: h.name, PeerURLs: peerURLs}); err != nil {
		return err
	}
	if _, err := h.memberID(ctx); err != nil {
		return fmt.Errorf("%w. Next: run systemctl restart etcd-boot, which joins with the new settings", err)
	}
	s, readErr := cluster.Look(ctx, h.client)
	leader, _ := s.ByID(s.Leader)
	start := member.StartSpec{Name: h.name, PeerURLs: peerURLs, InitialCluster: h.name + "=" + h.peerURL, DBSize: leader.Status.DBSize}
	if _, err := h.spec.For(start); err != nil { // a quota below the database's size would block writes on all members
		return err
	}
	_, listed := s.ByURLs(peerURLs)
	switch ailing := errors.Join(s.Ailing()...); {
	case !h.serves(ctx): // if a bad setting keeps etcd down, the checks below would prevent its repair
		return nil
	case readErr != nil:
		return readErr
	case !listed:
		return fmt.Errorf("the cluster has no member at %s. Next: check ip and hosts in %s", h.peerURL, configFile)
	case ailing != nil:
		return fmt.Errorf("the cluster is unhealthy: %w. Next: repair these members first, or wait if they have just restarted", ailing)
	case s.Margin() < 1 && !acceptOutage:
		return errors.New("the quorum needs this voter. Next: grow the cluster to three voters, or run etcd-boot apply --accept-outage")
	}
	return nil
}

// serves reports whether this host's etcd runs and has become ready. It uses systemd, because
// a wrong password or certificate makes a healthy server unreachable too.
func (h host) serves(ctx context.Context) bool {
	return h.exec(ctx, "systemctl", "is-active", "etcd") == nil
}

// leave disables the boot call, and then removes the member. In the opposite order, a power cut
// between the two steps would let Rejoin add this host again.
func (h host) leave(ctx context.Context) error {
	if err := h.exec(ctx, "systemctl", "disable", "--now", "etcd-boot"); err != nil {
		return err
	}
	if err := h.exec(ctx, "sync", "-f", unitDir); err != nil {
		return err
	}
	if err := h.removeMember(ctx); err != nil { // a failed request may still have removed the member
		return fmt.Errorf("%w\netcd-boot.service stays disabled. To keep this host in the cluster, enable it again", err)
	}
	return nil
}

func (h host) removeMember(ctx context.Context) error {
	id, err := h.memberID(ctx)
	if err != nil {
		return fmt.Errorf("%w. Next: if the cluster lists %s, remove it with etcdjoin remove", err, h.name)
	}
	return member.Leave(ctx, h.client, id, h.config)
}

// memberID takes the ID from the data, because a repeated leave finds no member with this name.
func (h host) memberID(ctx context.Context) (cluster.ID, error) {
	data, err := h.config.DataDir.Inspect(ctx)
	if err == nil && data.Kind != cluster.DataMember {
		err = errors.New("this host has no readable data of a member")
	}
	return data.MemberID, err
}
