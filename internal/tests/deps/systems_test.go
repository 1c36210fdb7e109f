package deps

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// All other tests run on Linux and skip the files for other systems. Type checking takes seconds;
// compiling would take minutes.
func TestCodeTypeChecksForWindowsAndDarwin(t *testing.T) {
	if os.Getenv("ETCDJOIN_ALL_VERSIONS") != "1" {
		t.Skip("set ETCDJOIN_ALL_VERSIONS=1 to run this test")
	}
	for _, tc := range []struct{ module, system, arch string }{
		{"", "windows", "386"}, // int has 32 bits
		{"", "darwin", "arm64"},
		{"etcdtest", "darwin", "arm64"},
	} {
		t.Run(filepath.Join(tc.module, tc.system), func(t *testing.T) {
			checkTypes(t, filepath.Join(repository(t), tc.module), tc.system, tc.arch)
		})
	}
}

// imported holds the packages checked so far. go list prints each package after its
// dependencies.
type imported map[string]*types.Package

func (done imported) Import(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	if done[path] == nil {
		return nil, errors.New("go list did not print this package before its importer")
	}
	return done[path], nil
}

func checkTypes(t *testing.T, module, system, arch string) {
	t.Helper()
	out := runGo(t, module, []string{"CGO_ENABLED=0", "GOOS=" + system, "GOARCH=" + arch},
		"list", "-deps", "-json=ImportPath,Dir,GoFiles,DepOnly", "./...")
	done, own := imported{}, 0
	for list := json.NewDecoder(strings.NewReader(out)); ; {
		var p struct {
			ImportPath, Dir string
			GoFiles         []string
			DepOnly         bool
		}
		if err := list.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else {
			require.NoError(t, err)
		}
		config := types.Config{Importer: done, IgnoreFuncBodies: p.DepOnly, Sizes: types.SizesFor("gc", arch), Error: func(err error) {
			assert.True(t, p.DepOnly, "%v", err)
		}}
		files := token.NewFileSet()
		checked, _ := config.Check(p.ImportPath, files, parseFiles(t, files, p.Dir, p.GoFiles), nil)
		done[strings.TrimPrefix(p.ImportPath, "vendor/")] = checked // the standard library vendors some packages
		if !p.DepOnly {
			own++
		}
	}
	assert.NotZero(t, own)
}

func parseFiles(t *testing.T, set *token.FileSet, dir string, names []string) (files []*ast.File) {
	t.Helper()
	for _, name := range names {
		file, err := parser.ParseFile(set, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		files = append(files, file)
	}
	return files
}
