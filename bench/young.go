package main

import (
	"strings"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

const (
	youngCluster = "young cluster, almost 5 MiB"
	// youngKeys leaves room for the writers' keys, so that the database is still small enough for the comparison.
	youngKeys = 58_000
)

// runYoung measures the longest stall that the comparison of keys can cause: a hash takes longest with tiny values.
// Each join gets a new cluster, because the writers soon exceed the size limit.
func runYoung(b *bench) {
	for round := range b.rounds(1, 6) {
		for _, w := range append(inTurn(round), none) {
			b.apart(func(b *bench) {
				c := b.start(1)
				c.PutSmall(youngKeys)
				b.joinUnderWrites(youngCluster, w, c, b.newJoiner(c))
				if w.name == ours.name {
					b.requireHashed(c)
				}
			})
		}
	}
}

func (b *bench) requireHashed(c *etcdtest.Cluster) {
	metrics := get(b.Context(), nearby(c).clientPorts, c.Servers()[0].MetricsURL+"/metrics")
	_, count, reported := strings.Cut(metrics, "\netcd_mvcc_hash_rev_duration_seconds_count ")
	if !reported || strings.HasPrefix(count, "0") {
		b.Fatalf("%s: the leader reports no hash of its keys; if the writers have exceeded the size limit, lower youngKeys", youngCluster)
	}
}
