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
// The method manifest.Founding.Ensure can use a File to check for a pending join.
type File struct {
	Path string
}

var _ member.State = File{}

// maxFileSize limits the bytes read. A valid file has a few hundred.
const maxFileSize = 1 << 20

// Load implements [member.State]. It returns [ErrDamaged] if the file exists but its content is
// invalid.
func (f File) Load(ctx context.Context) (member.Intent, error) {
	if err := ctx.Err(); err != nil {
		return member.Intent{}, err
	}
	info, err := atomicfile.Stat(f.Path)
	if err != nil || info == nil {
		return member.Intent{}, err
	}
	raw, err := atomicfile.Read(f.Path, maxFileSize)
	if errors.Is(err, fs.ErrNotExist) {
		return member.Intent{}, nil
	}
	if err != nil {
		return member.Intent{}, err
	}
	intent, err := parse(raw)
	if err != nil {
		return member.Intent{}, fmt.Errorf("%w: %s: %w", ErrDamaged, f.Path, err)
	}
	return intent, nil
}

// parse accepts only what Save can have written, so it rejects a partial file.
func parse(raw []byte) (member.Intent, error) {
	var intent member.Intent
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(&intent); err != nil {
		return member.Intent{}, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return member.Intent{}, errors.New("unexpected data after the JSON object")
	}
	if intent.None() || intent.ClusterID == 0 || len(intent.PeerURLs) == 0 || intent.At.IsZero() {
		return member.Intent{}, errors.New("the action, cluster ID, peer URLs or time is missing")
	}
	return intent, nil
}

// Save implements [member.State].
func (f File) Save(ctx context.Context, intent member.Intent) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if intent.None() {
		return atomicfile.Remove(f.Path)
	}
	raw, err := json.MarshalIndent(intent, "", "  ")
	if err != nil {
		return err
	}
	_, err = atomicfile.Write(f.Path, append(raw, '\n'), atomicfile.Mode)
	return err
}

// Pending reports whether a join is unfinished. It returns an error if the file is unreadable.
func (f File) Pending(ctx context.Context) (bool, error) {
	intent, err := f.Load(ctx)
	return !intent.None(), err
}
