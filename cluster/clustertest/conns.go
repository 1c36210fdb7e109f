package clustertest

import (
	"errors"
	"fmt"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// connections tracks the connections of the caller's client, one per server process. Requests on the
// same connection arrive in order.
type connections struct {
	connIDs      map[*process]int
	lastConnID   int
	delayedUntil map[string]time.Time // arrival time of a delayed request, by connection
	seen         cluster.List         // last member list of the cluster behind OwnEndpoints; zero if none
}

// connTo returns the name of the connection to the target's first reachable endpoint, or "" if
// there is none.
func (c *Cluster) connTo(via cluster.Target) string {
	for _, u := range c.endpoints(via) {
		if p := c.onClientURL(u); p != nil && c.grpc(u) == nil {
			if c.connIDs[p] == 0 {
				c.lastConnID++
				c.connIDs[p] = c.lastConnID
			}
			return fmt.Sprintf("connection %d to %s", c.connIDs[p], p.id)
		}
	}
	return ""
}

// Reconnect drops all connections of the caller's client; later calls open new ones. Requests in
// flight still arrive.
func (c *Cluster) Reconnect() {
	c.with(func() { c.reconnect() })
}

func (c *Cluster) reconnect() { c.connIDs = map[*process]int{} }

// writeConn records the connection of one write.
type writeConn struct {
	c    *Cluster
	name string
}

func (c *Cluster) newWriteConn(via cluster.Target) *writeConn {
	w := &writeConn{c: c}
	c.with(func() { w.name = c.connTo(via) })
	return w
}

// injectDelay makes a late request delay the following ones on its connection, unless the fault drops
// that connection.
func (w *writeConn) injectDelay(f Fault) {
	if f.Late <= 0 || w.name == "" {
		return
	}
	w.c.with(func() {
		if f.Reconnect {
			w.c.reconnect()
			return
		}
		w.c.delayedUntil[w.name] = w.c.now.Add(f.Late)
	})
}

func (w *writeConn) wrapError(err error) error {
	if _, ok := errors.AsType[*cluster.WriteError](err); ok {
		return err
	}
	return &cluster.WriteError{Sent: w.name != "", Conn: w.name, Err: err}
}
