package cluster

import "time"

// Patience lists increasing timeouts for calls that hang until their deadline. Tests start with the
// shortest, and retry with the next if the machine was too busy.
var Patience = []time.Duration{200 * time.Millisecond, 2 * time.Second, 20 * time.Second}
