package datadir

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// listedMembers returns the members stored in the database at path; nil if they are unreadable, for
// example while a server writes the file.
func listedMembers(path string) []cluster.Member {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close() //nolint:errcheck // it was only read
	members, err := membersIn(f)
	if err != nil {
		return nil
	}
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

// smallBucket returns the keys and values of a bucket that fits in one page.
func smallBucket(r io.ReaderAt, name string) (map[string][]byte, error) {
	meta, err := newestMeta(r)
	if err != nil {
		return nil, err
	}
	buckets, err := leaves(pageAt(r, meta, meta.Root))
	if err != nil || len(buckets[name]) < boltBucketHead {
		return nil, err
	}
	page, err := buckets[name][boltBucketHead:], error(nil) // a small bucket is stored inline
	if root := binary.NativeEndian.Uint64(buckets[name]); root != 0 {
		page, err = pageAt(r, meta, root)
	}
	return leaves(page, err)
}

const (
	boltLeafSize            = 16      // bytes of a boltLeaf
	boltBucketHead          = 16      // bytes of a bucket header: root page and sequence
	boltMaxPageWithOverflow = 1 << 20 // maximum bytes of a page, including its overflow pages
)

func pageAt(r io.ReaderAt, meta boltMeta, id uint64) ([]byte, error) {
	at := int64(id) * int64(meta.PageSize)
	var head boltPage
	if err := readAt(r, at, &head); err != nil {
		return nil, err
	}
	size := int64(meta.PageSize) * (int64(head.Overflow) + 1)
	if head.ID != id || size > boltMaxPageWithOverflow {
		return nil, errors.New("the page has a wrong ID or is too large")
	}
	page := make([]byte, size)
	return page, readAt(r, at, page)
}

// leaves returns the keys and values of a bucket with one page. One page holds about 20 members.
func leaves(page []byte, err error) (map[string][]byte, error) {
	r := bytes.NewReader(page)
	var head boltPage
	if err = errors.Join(err, readAt(r, 0, &head)); err != nil || head.Flags != boltLeafPage {
		return nil, errors.Join(err, errors.New("the bucket has several pages"))
	}
	values := map[string][]byte{}
	for i := range int64(head.Count) {
		at := boltPageHead + i*boltLeafSize
		var leaf boltLeaf
		if err := readAt(r, at, &leaf); err != nil {
			return nil, err
		}
		key := at + int64(leaf.Pos)
		value := key + int64(leaf.KeySize)
		end := value + int64(leaf.ValueSize)
		if end > int64(len(page)) {
			return nil, errors.New("an entry is truncated")
		}
		values[string(page[key:value])] = page[value:end]
	}
	return values, nil
}
