// Package probe repeats one request to one server in the background, so that callers can use the
// last response without waiting. [All] and [Stagger] send requests to several servers.
package probe
