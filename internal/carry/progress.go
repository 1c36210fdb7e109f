package carry

// Activity is carried by a cluster.Progress. It describes work of the server that does not count as progress.
type Activity struct {
	// Applies is true if the server's applied index has risen recently.
	Applies bool
}
