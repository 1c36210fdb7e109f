package main

import (
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

const (
	endpointTimeout = 2 * time.Second // the library's default
	firstRead       = "first read, in endpoint timeouts"
)

// runDead lists one live endpoint after three faulty ones: one refuses connections, one
// hangs, and one drops packets. It does so for the caller's endpoints and for the leader's
// advertised URLs.
func runDead(b *bench) {
	refusing, hung, hole := etcdtest.NewLink(b, ""), etcdtest.NewLink(b, ""), etcdtest.NewLink(b, "")
	refusing.Refuse()
	hung.Freeze()
	hole.Drop()
	afterFaulty := func(own string) []string { return []string{refusing.URL(), hung.URL(), hole.URL(), own} }

	c := b.start(1)
	leaders := b.start(1, etcdtest.WithClientURLs(afterFaulty))
	for range b.rounds(1, 3) {
		b.timeFirstRead("dead endpoints of the caller", c, afterFaulty(c.Endpoints()[0])...)
		b.timeFirstRead("dead endpoints of the leader", leaders, leaders.Endpoints()...)
	}
}

func (b *bench) timeFirstRead(scenario string, c *etcdtest.Cluster, endpoints ...string) {
	cli := c.ClientAt(endpoints...)
	defer cli.Close()
	client := cluster.NewClient(cli, cluster.ClientConfig{EndpointTimeout: endpointTimeout})
	defer client.Close()
	j, err := learner.NewJoiner(client, "joiner", member.Config{})
	b.must(err)
	began := time.Now()
	_, err = j.Plan(b.Context(), c.NewServer("joiner").PeerURL)
	took := time.Since(began)
	b.must(err)
	b.result.add(scenario, firstRead, "×", ours, took.Seconds()/endpointTimeout.Seconds())
}
