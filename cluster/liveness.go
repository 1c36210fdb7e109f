package cluster

// Liveness is the known state of a member's process.
type Liveness string

const (
	Unknown Liveness = ""      // unreachable from this host; that alone never justifies a removal
	Alive   Liveness = "alive" // the member responded with its own ID
	Dead    Liveness = "dead"  // a reliable source reports that the member is stopped
)

// Port is the source of the evidence that a member is alive.
type Port string

const (
	ClientPort Port = "client" // a Status response with the member's ID
	PeerPort   Port = "peer"   // a linearizable read on the member's peer port
	HostsWord  Port = "hook"   // the ClientConfig.Alive hook
)
