package cluster

// DataKind says what a data directory holds.
type DataKind string

const (
	DataUnknown DataKind = ""        // not inspected, for example because the hook is unset
	DataEmpty   DataKind = "empty"   // no WAL: a start begins as a new member
	DataMember  DataKind = "member"  // data of the member that the IDs in DataInfo identify
	DataDamaged DataKind = "damaged" // the directory has unreadable data
)

// DataInfo describes the contents of the joining member's data directory.
type DataInfo struct {
	Kind      DataKind
	ClusterID ID // set for DataMember
	MemberID  ID // set for DataMember
	Snapshot  bool
	Reason    string // set for DataDamaged
	// Members is the member list stored in the data, for DataMember; nil if unknown. It lacks
	// client URLs and may lack the latest change.
	Members []Member
}
