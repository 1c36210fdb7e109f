package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// A new server serves clients only after it has applied its own publish request. After a snapshot,
// etcd 3.6 and 3.7 often lose the first request, and repeat it after 7 s. That is the publish wait.
const (
	logPublished     = "published local member to cluster through raft"
	logPublishFailed = "failed to publish local member to cluster through raft"
)

// repeatedPublish reports whether the log of a serving member shows a failed publish request.
// Any failure counts, because the first request can only time out, and the refusals that may
// follow can push its line out of the retained log.
func repeatedPublish(ctx context.Context, s *etcdtest.Server) (bool, error) {
	if _, err := s.WaitLog(ctx, logPublished); err != nil { // the log can arrive later than the first response
		return false, fmt.Errorf("cannot check whether etcd repeated its publish request: %w", err)
	}
	return len(s.LogLines(logPublishFailed)) > 0, nil
}

// minWithoutWait is the number of joins that a goal needs if other joins had the publish wait.
const minWithoutWait = 3

// joins holds the serving times of one method in one scenario.
type joins struct{ withoutWait, withWait sample }

func (r *report) joins(scenario string, w method) joins {
	return joins{r.sample(scenario, serveTime, w), r.sample(scenario, serveTimeWithWait, w)}
}

func (j joins) rounds() int { return len(j.withoutWait) + len(j.withWait) }

// tooFew reports whether the publish wait has left too few joins for a goal.
func (j joins) tooFew() bool { return len(j.withWait) > 0 && len(j.withoutWait) < minWithoutWait }

func (j joins) all() sample { return slices.Concat(j.withoutWait, j.withWait) }

// waits returns how many of the joins had the publish wait.
func (j joins) waits() string { return fmt.Sprintf("%d of %d", len(j.withWait), j.rounds()) }

// someWaited reports whether a join of the library, kubeadm or the oracle had the publish wait.
func (r *report) someWaited(scenario string) bool {
	return slices.ContainsFunc(compared, func(w method) bool { return len(r.joins(scenario, w).withWait) > 0 })
}
