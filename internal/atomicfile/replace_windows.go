package atomicfile

import (
	"errors"
	"fmt"
	"io/fs"
)

// replace fails because Windows has no atomic replacement.
func replace(file) error {
	return fmt.Errorf("files cannot be replaced atomically on Windows: %w", errors.ErrUnsupported)
}

// OwnedByUser returns true, because this system has no numeric owners.
func OwnedByUser(fs.FileInfo) bool { return true }

func mayReplace(string) error { return replace(file{}) }
