package cluster

// Liveness is what is known of a member's process now.
type Liveness string

const (
	Unknown Liveness = ""      // we cannot reach it; that alone never justifies a remove
	Alive   Liveness = "alive" // it answered, under its own ID
	Dead    Liveness = "dead"  // a reliable source reports that it is stopped
)

// Port is the source of the evidence that a member is alive.
type Port string

const (
	ClientPort Port = "client" // its Status, under its own ID
	PeerPort   Port = "peer"   // a linearizable read through it
	HostsWord  Port = "hook"   // the ClientConfig.Alive hook
)
