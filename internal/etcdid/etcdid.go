// Package etcdid computes the hash from which etcd derives the IDs of members and clusters.
package etcdid

import (
	"crypto/fips140"
	"crypto/sha1"
	"encoding/binary"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// Of returns the first eight bytes of the SHA-1 of input. An ID protects nothing, so it works with GODEBUG=fips140=only too.
func Of(input []byte) (id cluster.ID) {
	fips140.WithoutEnforcement(func() {
		sum := sha1.Sum(input)
		id = cluster.ID(binary.BigEndian.Uint64(sum[:]))
	})
	return id
}
