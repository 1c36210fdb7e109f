package datadir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// boltBranch is an entry of a branch page.
type boltBranch struct {
	Pos, KeySize uint32
	Page         uint64
}

const (
	boltBranchPage = 1
	boltEntrySize  = 16 // bytes of a boltLeaf or boltBranch
	boltBucketHead = 16 // bytes of a bucket header: root page and sequence
	// maxBucketBytes limits the pages and entries that are read for one bucket. It suffices for
	// 100,000 removed members, and ends a cycle of pages in a damaged file.
	maxBucketBytes = 16 << 20
)

var errTooLarge = errors.New("a bucket is too large, or its pages form a cycle")

// readDatabase calls read for the database at path. It needs no lock, so the server may be running.
func readDatabase[T any](path string, read func(io.ReaderAt) (T, error)) (result T, err error) {
	f, err := atomicfile.Open(path)
	if err != nil {
		return result, err
	}
	defer f.Close() //nolint:errcheck // it was only read
	if result, err = betweenCommits(f, read); err != nil {
		err = fmt.Errorf("read %s: %w", path, err)
	}
	return result, err
}

// betweenCommits repeats read until the server commits nothing during the call. bbolt can overwrite
// the pages of a transaction once it has committed the next one.
func betweenCommits[T any](r io.ReaderAt, read func(io.ReaderAt) (T, error)) (none T, _ error) {
	for range 100 {
		before, err := newestMeta(r)
		if err != nil {
			return none, err
		}
		result, err := read(r)
		switch after, _ := newestMeta(r); {
		case after != before:
		case err != nil:
			return none, err
		default:
			return result, nil
		}
	}
	return none, errors.New("it has changed during each read")
}

// smallBucket returns the keys and values of a bucket; none if the bucket is missing.
func smallBucket(r io.ReaderAt, name string) (map[string][]byte, error) {
	t, root, err := openBucket(r, name)
	if err != nil || root == nil {
		return nil, err
	}
	return t.entries(root)
}

// hasEntries reports whether a bucket of any size has an entry.
func hasEntries(r io.ReaderAt, name string) (bool, error) {
	_, root, err := openBucket(r, name)
	if err != nil || root == nil {
		return false, err
	}
	var head boltPage
	err = readAt(root, 0, &head)
	return head.Flags != boltLeafPage || head.Count > 0, err
}

// A tree reads the pages of one transaction.
type tree struct {
	file  io.ReaderAt
	meta  boltMeta
	spent int64 // bytes that count towards maxBucketBytes
}

// openBucket returns the root page of a bucket; nil if the bucket is missing.
func openBucket(r io.ReaderAt, name string) (t *tree, root *io.SectionReader, err error) {
	t = &tree{file: r}
	if t.meta, err = newestMeta(r); err != nil {
		return nil, nil, err
	}
	if root, err = t.page(t.meta.Root); err != nil {
		return nil, nil, err
	}
	buckets, err := t.entries(root)
	switch bucket, found := buckets[name]; {
	case err != nil || !found:
		return nil, nil, err
	case len(bucket) < boltBucketHead:
		return nil, nil, errors.New("a bucket header is truncated")
	case binary.NativeEndian.Uint64(bucket) == 0: // a small bucket is stored inline
		return t, io.NewSectionReader(bytes.NewReader(bucket), boltBucketHead, int64(len(bucket)-boltBucketHead)), nil
	default:
		root, err = t.page(binary.NativeEndian.Uint64(bucket))
		return t, root, err
	}
}

// page returns a page with its overflow pages.
func (t *tree) page(id uint64) (*io.SectionReader, error) {
	at := int64(id) * int64(t.meta.PageSize)
	var head boltPage
	if err := readAt(t.file, at, &head); err != nil {
		return nil, err
	}
	if head.ID != id || id >= t.meta.HighWater {
		return nil, errors.New("a page has a wrong ID")
	}
	return io.NewSectionReader(t.file, at, int64(t.meta.PageSize)*(int64(head.Overflow)+1)), nil
}

// entries returns the keys and values in all leaves below root.
func (t *tree) entries(root *io.SectionReader) (map[string][]byte, error) {
	values := map[string][]byte{}
	for queue := []*io.SectionReader{root}; len(queue) > 0; queue = queue[1:] {
		var head boltPage
		err := readAt(queue[0], 0, &head)
		switch {
		case err != nil:
		case head.Flags == boltLeafPage:
			err = t.readLeaf(queue[0], head.Count, values)
		case head.Flags == boltBranchPage && head.Count > 0:
			queue, err = t.appendChildren(queue, queue[0], head.Count)
		default:
			err = errors.New("a page is neither a branch nor a leaf")
		}
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}

func (t *tree) appendChildren(pages []*io.SectionReader, branch io.ReaderAt, count uint16) ([]*io.SectionReader, error) {
	t.spent += int64(count) * int64(max(t.meta.PageSize, 1<<10))
	if t.spent > maxBucketBytes {
		return nil, errTooLarge
	}
	children := make([]boltBranch, count)
	if err := readAt(branch, boltPageHead, children); err != nil {
		return nil, err
	}
	for _, child := range children {
		page, err := t.page(child.Page)
		if err != nil {
			return nil, err
		}
		pages = append(pages, page)
	}
	return pages, nil
}

func (t *tree) readLeaf(page io.ReaderAt, count uint16, values map[string][]byte) error {
	leaves := make([]boltLeaf, count)
	if err := readAt(page, boltPageHead, leaves); err != nil {
		return err
	}
	for i, leaf := range leaves {
		size := int64(leaf.KeySize) + int64(leaf.ValueSize)
		t.spent += boltEntrySize + size
		if t.spent > maxBucketBytes {
			return errTooLarge
		}
		if leaf.KeySize == 0 {
			return errors.New("an entry has no key")
		}
		entry := make([]byte, size)
		if err := readAt(page, boltPageHead+int64(i)*boltEntrySize+int64(leaf.Pos), entry); err != nil {
			return err
		}
		values[string(entry[:leaf.KeySize])] = entry[leaf.KeySize:]
	}
	return nil
}
