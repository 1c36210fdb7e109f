package clustertest

import (
	"errors"
	"fmt"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// carriers are the connections of the caller's client, one to each process: what is
// sent on one is read in order.
type carriers struct {
	carried     map[*process]int
	lastCarrier int
	held        map[string]time.Time // arrival time of a delayed request, by connection
}

// carrier is the connection to the first of a target's endpoints that takes one;
// empty if none does.
func (c *Cluster) carrier(via cluster.Target) string {
	for _, u := range c.endpoints(via) {
		if p := c.onClientURL(u); p != nil && c.grpc(u) == nil {
			if c.carried[p] == 0 {
				c.lastCarrier++
				c.carried[p] = c.lastCarrier
			}
			return fmt.Sprintf("connection %d to %s", c.carried[p], p.id)
		}
	}
	return ""
}

// Reconnect drops all connections of the caller's client; later calls open new ones. Requests in
// flight still arrive.
func (c *Cluster) Reconnect() {
	c.with(func() { c.reconnect() })
}

func (c *Cluster) reconnect() { c.carried = map[*process]int{} }

// way records the connection of one write.
type way struct {
	c  *Cluster
	on string
}

func (c *Cluster) wayTo(via cluster.Target) *way {
	w := &way{c: c}
	c.with(func() { w.on = c.carrier(via) })
	return w
}

// goesWrong makes a late request delay the following ones on its connection, unless the fault drops
// that connection.
func (w *way) goesWrong(f Fault) {
	if f.Late <= 0 || w.on == "" {
		return
	}
	w.c.with(func() {
		if f.Reconnect {
			w.c.reconnect()
			return
		}
		w.c.held[w.on] = w.c.now.Add(f.Late)
	})
}

func (w *way) wrapError(err error) error {
	var known *cluster.WriteError
	if errors.As(err, &known) {
		return err
	}
	return &cluster.WriteError{Sent: w.on != "", Conn: w.on, Err: err}
}
