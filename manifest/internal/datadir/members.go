package datadir

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// listedMembers returns the members stored in the database at path; nil if they are unreadable.
func listedMembers(path string) []cluster.Member {
	members, _ := readDatabase(path, membersIn)
	return members
}

// membersIn reads the bucket "members", which has one JSON value per member since 3.3.
func membersIn(r io.ReaderAt) ([]cluster.Member, error) {
	entries, err := smallBucket(r, "members")
	var members []cluster.Member
	for _, id := range slices.Sorted(maps.Keys(entries)) {
		var m struct {
			ID        uint64
			Name      string
			PeerURLs  []string
			IsLearner bool
		}
		err = errors.Join(err, json.Unmarshal(entries[id], &m))
		members = append(members, cluster.Member{ID: cluster.ID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs, Learner: m.IsLearner})
	}
	return members, err
}
