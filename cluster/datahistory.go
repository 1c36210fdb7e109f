package cluster

import "context"

// DataHistory describes the cluster that has written a data directory. The IDs are not enough for
// that: clusters that were founded with the same peer URLs and token have the same cluster ID, and
// their first members have the same member ID. The zero value means that the history is unknown.
type DataHistory struct {
	// Members are all members that the data has recorded, including its own member and removed
	// members. Only ID and PeerURLs are set. PeerURLs can be empty, or include former URLs.
	Members []Member
	// Founder is the ID of the member that has founded the cluster alone; 0 if Members lacks it.
	Founder ID
	// NeverUsed is true if the founder has always been the only member, and no client has stored
	// a key, lease, user or role. Debian's package leaves such data when it is installed.
	NeverUsed bool
	// Locked is true if a server is running on the data; false if none is, or if that is unknown.
	Locked bool
}

// HistoryReader is an optional interface of a member.DataDir. It lets a join and Abort recognise
// the data of a separate cluster with the same IDs, and data that was never used.
type HistoryReader interface {
	// History may read the whole write-ahead log, also while the server runs. After an error, the
	// operation warns and relies on the IDs.
	History(context.Context) (DataHistory, error)
}
