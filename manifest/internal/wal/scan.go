package wal

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// scanFiles calls [scanSegment] for each file, and reports whether all of them were complete.
func scanFiles(ctx context.Context, paths []string, visit func(record)) (complete bool, err error) {
	complete = true
	for _, path := range paths {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		f, err := atomicfile.Open(path)
		if err != nil {
			return false, err
		}
		complete = scanSegment(bufio.NewReader(f), visit) && complete
		_ = f.Close() // it was only read
	}
	return complete, nil
}

// scanSegment calls visit for each record, whose data is valid only during that call. It returns
// false at an incomplete or malformed record. Like etcd, it limits a record only by the rest of its file, because a large
// --max-request-bytes allows entries above the size of a segment.
func scanSegment(r io.Reader, visit func(record)) (complete bool) {
	var header [8]byte
	var frame bytes.Buffer
	for {
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return errors.Is(err, io.EOF)
		}
		size, padding := frameSize(binary.LittleEndian.Uint64(header[:]))
		if size == 0 {
			return true
		}
		frame.Reset()
		if _, err := io.CopyN(&frame, r, int64(size+padding)); err != nil {
			return false
		}
		rec, err := parseRecord(frame.Bytes()[:size])
		if err != nil {
			return false
		}
		visit(rec)
	}
}
