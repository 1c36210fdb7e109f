package hostfile

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// Former is a [File] that remembers the host's last member after its data is lost.
//
// A host gives up that member if it removes the member itself, or begins to join under a new ID. It records that
// first, because the cluster does not show which client has removed a member, and the process can die at any time.
type Former interface {
	File
	// SealedFor returns the member ID in the file; 0 if there is none, or if the file is unsealed.
	SealedFor() cluster.ID
	// AbandonedLog returns the member for which the hooks have written a blank log, if the data directory now lacks that log; otherwise 0.
	AbandonedLog(context.Context) cluster.ID
	// HowToForget returns the step after which the file names no member, such as "delete /etc/etcd/etcd.env".
	HowToForget() string
	// GiveUp records durably that this host gives up the member id. It replaces an earlier record.
	GiveUp(id cluster.ID) error
	// GivenUp returns the member in that record; 0 if there is none.
	GivenUp() cluster.ID
	// ForgetGivenUp deletes that record.
	ForgetGivenUp() error
}
