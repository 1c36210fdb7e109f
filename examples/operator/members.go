package main

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/examples/controller"
	"github.com/etcdjoin/etcdjoin/member"
)

// reconcileMembers makes one pass of PodController, and returns its state for the next pass.
func (o *operator) reconcileMembers(ctx context.Context, w *world, etcd cluster.Client, p plan, before memory) (controller.PodStatus, error) {
	c := controller.PodController{
		Etcd:   etcd,
		Keys:   keyStore{o, w},
		Status: before.Pods,
		Config: func(m controller.Member) member.Config {
			return member.Config{
				MetricsURL:    o.names(m.Name).metricsURL(),
				ServerVersion: w.input.version,
				Logger:        slog.Default(),
				MayAdd:        func(context.Context, cluster.Member) error { return checkPlanned(p, m) },
			}
		},
		Dead: func(_ context.Context, m controller.Member, _ time.Duration) bool {
			s := w.slotOf(m.Name)
			return mayReplace(w, s, before.outOfContact(s.entry.ID))
		},
		Discard: func(ctx context.Context, m controller.Member) error { return o.retireClaim(ctx, w.slotOf(m.Name)) },
	}
	desired := w.desired()
	if p.action == keepMembers {
		desired = w.filter(slot.listed)
	}
	_, err := c.Reconcile(ctx, membersOf(desired))
	resetTimersOfWaitingVoters(w, c.Status.DownSince)
	return c.Status, err
}

// resetTimersOfWaitingVoters gives a voter the full time to start after it gets a current pod on a node.
func resetTimersOfWaitingVoters(w *world, timers map[cluster.ID]time.Time) {
	for _, s := range w.slots {
		if s.awaitsNode() || s.awaitsRestart() {
			delete(timers, s.entry.ID)
		}
	}
}

// checkPlanned prevents an add for an unprepared pod. PodController reads the cluster again, so it can choose another step than the plan.
func checkPlanned(p plan, m controller.Member) error {
	if p.target != m.Name {
		return fmt.Errorf("the cluster changed during this pass, so a later pass adds %s", m.Name)
	}
	return nil
}
