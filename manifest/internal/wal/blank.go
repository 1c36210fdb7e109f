package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// A blank log has the IDs of a member, and nothing that this member has received.

const firstSegment = "0000000000000000-0000000000000000.wal"

// blankSize is the size of the segment. Like etcd's, it ends with zeros, because some releases cannot repair a torn record
// at the end of a file. etcd gives its own segments 64,000,000 bytes, so the size also shows which program has written it.
const blankSize = 64 << 20

// WriteBlank writes a blank log into the existing directory dir, and syncs it.
func WriteBlank(dir string, id Identity) error {
	f, err := os.OpenFile(filepath.Join(dir, firstSegment), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(blankRecords(id))
	return errors.Join(err, f.Truncate(blankSize), f.Sync(), f.Close(), atomicfile.SyncDir(dir))
}

// IsBlank reports whether dir has the log that [WriteBlank] has written for id, and etcd has appended no record.
func IsBlank(dir string, id Identity) bool {
	if names, _ := walNames(dir); len(names) != 1 { // an unreadable log is not known to be blank
		return false
	}
	f, err := atomicfile.Open(filepath.Join(dir, firstSegment))
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // it was only read
	info, err := f.Stat()
	if err != nil {
		return false
	}
	const lengthField = 8
	records := blankRecords(id)
	head, err := io.ReadAll(io.LimitReader(f, int64(len(records)+lengthField)))
	isBeingOpened := bytes.Equal(head, records) // etcd cuts off the zeros, and then restores the size
	isUnused := info.Size() == blankSize && bytes.Equal(head, append(records, make([]byte, lengthField)...))
	return err == nil && (isBeingOpened || isUnused)
}

// blankRecords returns the records with which etcd begins a log: a checksum, both IDs, and a snapshot with the index
// and the term 0.
func blankRecords(id Identity) []byte {
	metadata, snapshot := twoNumbers(id.MemberID, id.ClusterID), twoNumbers(0, 0)
	sum := crc32.Checksum(metadata, castagnoli)
	segment := appendFrame(nil, record{kind: crcType})
	segment = appendFrame(segment, record{kind: metadataType, crc: sum, data: metadata})
	return appendFrame(segment, record{kind: snapshotType, crc: crc32.Update(sum, castagnoli, snapshot), data: snapshot})
}

// twoNumbers returns a protobuf message with the fields 1 and 2.
func twoNumbers(first, second uint64) []byte {
	b := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), first)
	return protowire.AppendVarint(protowire.AppendTag(b, 2, protowire.VarintType), second)
}

// appendFrame is the inverse of readRecord.
func appendFrame(segment []byte, r record) []byte {
	b := twoNumbers(r.kind, uint64(r.crc))
	if r.data != nil {
		b = protowire.AppendBytes(protowire.AppendTag(b, 3, protowire.BytesType), r.data)
	}
	field, padding := uint64(len(b)), -len(b)&7
	if padding > 0 {
		field |= uint64(0x80|padding) << 56
	}
	segment = binary.LittleEndian.AppendUint64(segment, field)
	return append(append(segment, b...), make([]byte, padding)...)
}
