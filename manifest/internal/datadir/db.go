package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"slices"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// These types describe a bbolt file. It starts with two meta pages, and the newest valid one points
// to the page with the bucket names. Numbers use the machine's byte order.
type (
	boltMeta struct {
		Magic, Version, PageSize, Flags           uint32
		Root, Sequence, Freelist, HighWater, TxID uint64
		Checksum                                  uint64
	}
	boltPage struct {
		ID           uint64
		Flags, Count uint16
		Overflow     uint32
	}
	boltLeaf struct {
		Flags, Pos, KeySize, ValueSize uint32
	}
)

const (
	boltMagic    = 0xED0CDAED
	boltVersion  = 2
	boltLeafPage = 2
	boltMaxPage  = 64 << 10 // bytes
	boltPageHead = 16       // bytes of a boltPage
	boltSummed   = 56       // bytes of a boltMeta that its checksum covers
)

// usedDatabase reports whether a running server has used the database at path. A refused start
// leaves a database with no bucket (3.4) or with an empty bucket "meta" (3.5 and later); a running
// server creates about ten. A missing or empty file counts as unused.
func usedDatabase(path string) (bool, error) {
	f, err := atomicfile.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close() //nolint:errcheck // it was only read
	if info, err := f.Stat(); err != nil || info.Size() == 0 {
		return false, err
	}
	used, err := hasBuckets(f)
	if err != nil {
		return false, fmt.Errorf("%s: not an etcd database: %w", path, err)
	}
	return used, nil
}

// membershipBuckets are created before the write-ahead log. If that log fails or is slow, for example on a
// full disk, etcd 3.5.37 leaves them without entries.
var membershipBuckets = []string{"cluster", "members", "members_removed"}

// hasBuckets reports whether there is any bucket besides "meta" and empty membershipBuckets.
func hasBuckets(r io.ReaderAt) (bool, error) {
	meta, err := newestMeta(r)
	if err != nil {
		return false, err
	}
	t := &tree{file: r, meta: meta}
	root, err := t.page(meta.Root)
	if err != nil {
		return false, err
	}
	var head boltPage
	if err := readAt(root, 0, &head); err != nil || head.Flags != boltLeafPage || int(head.Count) > 1+len(membershipBuckets) {
		return err == nil, err
	}
	buckets, err := t.entries(root)
	for name := range buckets {
		if name == "meta" {
			continue
		}
		if !slices.Contains(membershipBuckets, name) {
			return true, nil
		}
		if used, err := hasEntries(r, name); used || err != nil {
			return err == nil, err
		}
	}
	return false, err
}

// newestMeta returns the newest valid meta page. The offset of the second one is the page size,
// which is stored only in the meta pages. So it tries all sizes, as bbolt does.
func newestMeta(r io.ReaderAt) (boltMeta, error) {
	newest, err := metaAt(r, 0)
	for size := int64(1 << 10); size <= boltMaxPage; size <<= 1 {
		m, e := metaAt(r, size)
		if e == nil && int64(m.PageSize) == size && (err != nil || m.TxID > newest.TxID) {
			newest, err = m, nil
		}
	}
	return newest, err
}

func metaAt(r io.ReaderAt, page int64) (boltMeta, error) {
	var m boltMeta
	if err := readAt(r, page+boltPageHead, &m); err != nil {
		return m, err
	}
	sum, covered := fnv.New64a(), make([]byte, boltSummed)
	if err := readAt(r, page+boltPageHead, covered); err != nil {
		return m, err
	}
	sum.Write(covered)
	if m.Magic != boltMagic || m.Version != boltVersion || m.Checksum != sum.Sum64() || m.PageSize > boltMaxPage {
		return m, errors.New("it has no valid bbolt header")
	}
	return m, nil
}

func readAt(r io.ReaderAt, at int64, to any) error {
	if at < 0 {
		return errors.New("a page offset is out of range")
	}
	size := int64(binary.Size(to))
	err := binary.Read(io.NewSectionReader(r, at, size), binary.NativeEndian, to)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("it is truncated")
	}
	return err
}
