package systemd

import (
	"io/fs"
	"path"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/textfile"
)

const unitPath = "/etc/systemd/system/etcd.service"

// hostWith returns a host with these files. The content "-> TARGET" is a symbolic link.
func hostWith(files map[string]string) fstest.MapFS {
	root := fstest.MapFS{}
	for name, content := range files {
		target, isLink := strings.CutPrefix(content, "-> ")
		file := fileWith(target)
		if isLink {
			file.Mode = fs.ModeSymlink
		}
		root[fspath.InRoot(name)] = file
	}
	return root
}

func loadFile(root fs.FS, file string) (*Service, error) {
	return Load(root, Find(root, fspath.InRoot(file)))
}

// serviceWith loads a unit with these options, on a host that also has the other files.
func serviceWith(t *testing.T, options string, others map[string]string) *Service {
	t.Helper()
	root := hostWith(others)
	root[fspath.InRoot(unitPath)] = fileWith("[Service]\n" + options)
	s, err := loadFile(root, unitPath)
	require.NoError(t, err)
	return s
}

// argumentsOf returns the expanded arguments of a service.
func argumentsOf(s *Service) (args []textfile.Word) {
	for _, w := range s.Command.Args {
		if s.Command.Splits(w) {
			parts, _ := s.Split(w)
			args = append(args, parts...)
		} else {
			args = append(args, s.Expand(w))
		}
	}
	return args
}

// noLinkLoops refuses paths through a link, because fstest.MapFS follows a loop without a limit.
type noLinkLoops struct{ files fstest.MapFS }

func (n noLinkLoops) check(dir string) error {
	for name, f := range n.files {
		if f.Mode == fs.ModeSymlink && fspath.Below("/"+dir, "/"+name) {
			return fs.ErrInvalid
		}
	}
	return nil
}

func (n noLinkLoops) Open(name string) (fs.File, error) {
	if err := n.check(name); err != nil {
		return nil, err
	}
	return n.files.Open(name)
}

func (n noLinkLoops) Lstat(name string) (fs.FileInfo, error) {
	if err := n.check(path.Dir(name)); err != nil {
		return nil, err
	}
	return n.files.Lstat(name)
}

func (n noLinkLoops) ReadLink(name string) (string, error) {
	if err := n.check(path.Dir(name)); err != nil {
		return "", err
	}
	return n.files.ReadLink(name)
}
