// Package statefile stores a joiner's [member.State] in a file. It is a separate package so that
// the file writer is compiled only into programs that need it.
package statefile

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// ErrDamaged reports file content that Save cannot have written.
var ErrDamaged = errors.New("the state file is damaged")

// File is a [member.State] stored at Path with mode 0600. The directory must exist and should
// survive a reboot. Choose one outside etcd's data directory, which may be archived. After a crash
// of the process or machine, the file holds the complete last or previous state. A missing file
// means that no join is pending.
//
// Save fails on Windows, because files cannot be replaced atomically there.
//
// Found in package manifest can use a File to check for a pending join.
type File struct {
	Path string
}

var _ member.State = File{}

// largest limits the bytes read. A valid file has a few hundred.
const largest = 1 << 20

// Load implements [member.State]. It returns [ErrDamaged] if the file exists but its content is
// invalid.
func (f File) Load(ctx context.Context) (member.Intent, error) {
	if err := ctx.Err(); err != nil {
		return member.Intent{}, err
	}
	info, err := atomicfile.Look(f.Path)
	if err != nil || info == nil {
		return member.Intent{}, err
	}
	file, err := os.Open(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return member.Intent{}, nil
	}
	if err != nil {
		return member.Intent{}, err
	}
	raw, err := io.ReadAll(io.LimitReader(file, largest))
	if err := errors.Join(err, file.Close()); err != nil {
		return member.Intent{}, err
	}
	n, err := parse(raw)
	if err != nil {
		return member.Intent{}, fmt.Errorf("%w: %s: %w", ErrDamaged, f.Path, err)
	}
	return n, nil
}

// parse accepts only what Save can have written, so it rejects a partial file.
func parse(raw []byte) (member.Intent, error) {
	var n member.Intent
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(&n); err != nil {
		return member.Intent{}, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return member.Intent{}, errors.New("more follows the note")
	}
	if n.None() || n.ClusterID == 0 || len(n.PeerURLs) == 0 || n.At.IsZero() {
		return member.Intent{}, errors.New("the note is not whole")
	}
	return n, nil
}

// Save implements [member.State].
func (f File) Save(ctx context.Context, n member.Intent) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if n.None() {
		return atomicfile.Remove(f.Path)
	}
	raw, err := json.MarshalIndent(n, "", "  ")
	if err != nil {
		return err
	}
	_, err = atomicfile.Write(f.Path, append(raw, '\n'), atomicfile.Mode)
	return err
}

// Pending reports whether a join is unfinished. It returns an error if the file is unreadable.
func (f File) Pending(ctx context.Context) (bool, error) {
	n, err := f.Load(ctx)
	return !n.None(), err
}
