package main

import (
	"strings"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

const (
	youngCluster    = "young cluster, almost 5 MiB"
	replayedCluster = "replayed log of etcd 3.5, almost 64 MiB"

	// These numbers leave room for the writers' keys, so that the database is still small enough for the comparison.
	youngKeys    = 58_000
	replayedKeys = 830_000
)

func runYoung(b *bench) { b.roundsWithHash(youngCluster, youngKeys, b.rounds(1, 6)) }

// runReplayed needs etcd 3.5, because later releases send a snapshot to a new member after about 100 entries.
func runReplayed(b *bench) {
	if !strings.HasPrefix(b.etcd, "3.5.") {
		b.etcd = "3.5.37"
	}
	b.roundsWithHash(replayedCluster, replayedKeys, b.rounds(1, 3))
}

// roundsWithHash measures the longest stall that the comparison of keys can cause: a hash takes longest with tiny values.
// Each join gets a new cluster, because the writers soon exceed the size limit.
func (b *bench) roundsWithHash(scenario string, keys, rounds int) {
	for round := range rounds {
		for _, w := range append(inTurn(round, compared...), none) {
			b.apart(func(b *bench) {
				c := b.start(1)
				c.PutSmall(keys)
				b.joinUnderWrites(scenario, w, c, b.newJoiner(c))
				if w.name == ours.name {
					b.requireHashed(scenario, c)
				}
			})
		}
	}
}

func (b *bench) requireHashed(scenario string, c *etcdtest.Cluster) {
	metrics := get(b.Context(), nearby(c).clientPorts, c.Servers()[0].MetricsURL+"/metrics")
	_, count, reported := strings.Cut(metrics, "\netcd_mvcc_hash_rev_duration_seconds_count ")
	if !reported || strings.HasPrefix(count, "0") {
		b.Fatalf("%s: the leader reports no hash of its keys; if the writers have exceeded the size limit, lower the number of keys in young.go", scenario)
	}
}
