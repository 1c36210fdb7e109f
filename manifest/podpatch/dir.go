package podpatch

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

// fileName matches kubeadm's patch file names: the target, an optional suffix, an optional +type,
// and .yaml or .json.
var fileName = regexp.MustCompile(`^etcd[^.+\n]*(\+(strategic|merge|json)?)?.*\.(yaml|json)$`)

// Dir reads the patches for etcd from a directory in the format of kubeadm's --patches. It reads
// the files named etcd[SUFFIX][+strategic|+merge|+json].yaml or .json, sorted by name. The default
// type is strategic, and a file may contain several documents. Other files and empty files are
// skipped. Like kubeadm, Dir includes subdirectories. It refuses a named pipe, and a file above the
// limits of a [Patch]. Every error names the file.
func Dir(dir string) (Patches, error) {
	if info, err := os.Lstat(dir); err != nil {
		return nil, err
	} else if !info.IsDir() {
		return nil, fmt.Errorf("%s: is not a directory", dir)
	}
	var all Patches
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		patch, err := fromFile(path)
		if err != nil {
			return err
		}
		if len(bytes.TrimSpace(patch.Data)) > 0 {
			all = append(all, patch)
		}
		return nil
	})
	return all, err
}

// fromFile reads the patch at path. It returns an empty Patch if the name does not match fileName.
func fromFile(path string) (Patch, error) {
	parts := fileName.FindStringSubmatch(filepath.Base(path))
	if parts == nil {
		return Patch{}, nil
	}
	patch := Patch{Type: Strategic, Name: path}
	switch {
	case parts[2] != "":
		patch.Type = Type(parts[2])
	case parts[1] != "":
		return Patch{}, fmt.Errorf("%s: must have a type after the plus sign: strategic, merge or json", path)
	}
	data, err := readFile(path)
	if err != nil {
		return Patch{}, err
	}
	patch.Data = data
	if _, err := patch.documents(); err != nil {
		return Patch{}, fmt.Errorf("%s: %w", path, err)
	}
	return patch, nil
}

// readFile returns the content of a file, or enough of it to show that it is too large.
func readFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && info.Mode()&fs.ModeNamedPipe != 0 { // opening it would wait for a writer
		return nil, fmt.Errorf("%s: is a named pipe: replace it with a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxPatchSize+1))
}
