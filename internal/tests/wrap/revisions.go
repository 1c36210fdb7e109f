package wrap

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// Values for a test of [Revisions].
const (
	LogEntries = 500  // the length of the raft log that the test must write
	Replayed   = 100  // a revision that this log can have created
	Restored   = 9000 // a revision that only a restored database explains
)

// Revisions adds a revision to each status, because the in-memory cluster has no keys.
type Revisions struct {
	Cluster
	Of     []int64               // by member ID, counted from 1
	Change func(*cluster.Status) // a further change of each status; nil if there is none
}

// Status implements [cluster.Client].
func (c *Revisions) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	status, err := c.Cluster.Status(ctx, at)
	if err != nil {
		return status, err
	}
	status.Revision = c.Of[status.ID-1]
	if c.Change != nil {
		c.Change(&status)
	}
	return status, nil
}

// HideLearners is a Change with which a member's first revision comes after its promotion.
func HideLearners(s *cluster.Status) {
	if s.Learner {
		s.Revision = 0
	}
}
