package member

import (
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// Result describes the member and the cluster after a successful Join.
type Result struct {
	Member  cluster.Member `json:"member"`  // a voter; with CaughtUp a learner
	Voters  int            `json:"voters"`  // the number of voters
	Quorum  int            `json:"quorum"`  // how many voters a write needs
	Margin  int            `json:"margin"`  // how many of the responding voters may fail
	Changed bool           `json:"changed"` // this call wrote to the membership
	// WayBack reports whether the leader can connect to the member; see the event [OneWay].
	WayBack cluster.Way `json:"wayBack,omitempty"`
	// Unproven is true if this call neither promoted the member nor saw it as the leader. That is
	// normal. It matters only if a learner's URLs were updated before etcd 3.5.31 or 3.6.12, which
	// then list it as a voter by mistake.
	Unproven bool `json:"unproven,omitempty"`

	// Added, Started, Promoted and Serving are the times at which this call saw each stage; zero
	// if the stage was reached earlier.
	Added    time.Time `json:"added,omitzero"`
	Started  time.Time `json:"started,omitzero"`
	Promoted time.Time `json:"promoted,omitzero"`
	Serving  time.Time `json:"serving,omitzero"`
}
