package manifest

import (
	"io/fs"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// Errors for paths that [WriteFile] refuses. Each is wrapped in an [fs.PathError].
var (
	ErrLink         = atomicfile.ErrLink
	ErrNotRegular   = atomicfile.ErrNotRegular
	ErrForeignOwner = atomicfile.ErrForeignOwner
)

// fileMode is the mode that WriteFile uses. It is private because the files contain paths of keys.
const fileMode = atomicfile.Mode

// keepMode keeps the owner and mode of an edited file, because etcd may run as another user.
const keepMode = atomicfile.Keep

// WriteFile atomically replaces the file at path with data, with mode 0600, and reports whether the
// file changed. An identical file is left untouched, so that watchers do not restart etcd.
//
// After a crash of the process or the machine, path has either the complete old or the complete new
// content. WriteFile writes a temporary file in the same directory, syncs it, renames it and syncs
// the directory. The temporary name starts with a dot, so the kubelet ignores it. A crash can leave
// that file behind; it is safe to delete.
//
// WriteFile refuses a symbolic link at path and replaces only a regular file owned by the current
// user. The directory must exist. Every error is an [fs.PathError] and leaves the old file
// untouched, unless changed is true: then only the sync of the directory failed.
func WriteFile(path string, data []byte) (changed bool, err error) {
	return atomicfile.Write(path, data, fileMode)
}

// A managedFile is the intended content and mode of a file.
type managedFile struct {
	path string
	data []byte
	mode fs.FileMode
}

func (f managedFile) write() (changed bool, err error) {
	return atomicfile.Write(f.path, f.data, f.mode)
}

func (f managedFile) upToDate() (bool, error) { return atomicfile.UpToDate(f.path, f.data, f.mode) }

// A location is the path and the type of a file.
type location struct {
	form Form
	path string
}
