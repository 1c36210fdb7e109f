// Package readway names the values of the field Way in cluster.Answer and cluster.ReadAnswer.
package readway

// The ways in which a member is identified or read. They are untyped, because those fields are strings.
const (
	Peer    = "peer"    // its peer port
	Metrics = "metrics" // its metrics port; for an identity check, the metrics on any port
	Client  = "client"  // /health on its client port
	Hook    = "hook"    // the client's Alive hook
)
