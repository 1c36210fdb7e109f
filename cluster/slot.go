package cluster

import (
	"fmt"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Holder is a learner that occupies the learner slot. By default, etcd allows one learner at a
// time.
type Holder struct {
	Member
	Lag  uint64        // entries behind the leader; valid only if Lags is true
	Seen time.Duration // how long this call has observed the learner
	Lags bool          // whether Lag is known
}

// SlotError lists the learners that occupy the learner slot.
type SlotError struct {
	Holders    []Holder
	EvictAfter time.Duration // age at which an unstarted learner is removed; 0 disables that
}

func (e *SlotError) Error() string {
	var b strings.Builder
	b.WriteString(reason.ErrSlotTaken.Error())
	for _, h := range e.Holders {
		fmt.Fprintf(&b, ": %s, seen for %s", h.Member, h.Seen.Round(time.Millisecond))
		if h.Lags {
			fmt.Fprintf(&b, ", %d entries behind", h.Lag)
		}
	}
	return b.String()
}

// Advice returns a hint that explains the eviction, or "" if EvictAfter is 0.
func (e *SlotError) Advice() string {
	if e.EvictAfter == 0 {
		return ""
	}
	return fmt.Sprintf("finish its join with learner.Promote; it is evicted after %s only if it never ran", e.EvictAfter)
}

// Is matches ErrSlotTaken.
func (e *SlotError) Is(target error) bool { return target == reason.ErrSlotTaken }
