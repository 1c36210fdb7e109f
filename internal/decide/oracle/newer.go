package oracle

import (
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// NewerData returns an error if the data of an unlisted member has applied more entries than the
// cluster has committed. A removed member cannot be ahead, so the cluster was founded again,
// restored or reset, and the directory may hold the last copy of acknowledged writes.
func NewerData(c Case) error {
	if c.Policy.ArchiveNewerData || c.Snapshot.Index == 0 || c.DataIndex <= c.Snapshot.Index {
		return nil
	}
	return reason.Advise(reason.Of(reason.ErrForeignData,
		"the data of member %s is newer than the cluster's (raft index %d, cluster %d), so cluster %s was founded again, restored or reset and may lack acknowledged writes",
		c.Data.MemberID, c.DataIndex, c.Snapshot.Index, c.Snapshot.ClusterID),
		"recover the cluster from this data, or set Config.ArchiveNewerData to give up these writes")
}
