package cluster

// Way describes whether the other members can open connections to a member. The member can vote
// even if only its outgoing connections work. But it then receives no snapshots, and etcd refuses
// later membership changes as "unhealthy".
type Way string

const (
	WayUnproven Way = ""       // unknown
	WayProven   Way = "proven" // the leader has connected to the member
	WayBroken   Way = "broken" // the leader has failed to connect to the member
)
