package main

import (
	"fmt"
	"slices"
	"strings"
)

// A new server serves clients only after it has applied its own publish request. After a snapshot,
// etcd 3.6 and 3.7 often lose the first request, and repeat it after 7 s. That is the publish wait.
const logPublishFailed = "failed to publish local member to cluster through raft"

// publishWaits counts the publish requests that have timed out in a server's log.
// A server that applies its log after a restart also logs "too many requests", but repeats those at once.
func publishWaits(log string) (n int) {
	for line := range strings.Lines(log) {
		if strings.Contains(line, logPublishFailed) && !strings.Contains(line, "too many requests") {
			n++
		}
	}
	return n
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
