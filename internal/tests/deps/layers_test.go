package deps

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFileLayerOfManifestUsesNoNameOfItsHooks(t *testing.T) {
	folder, err := build.ImportDir(filepath.Join(repository(t), "manifest"), 0)
	require.NoError(t, err)
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range folder.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(folder.Dir, name), nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		files = append(files, file)
	}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	withoutImports := types.Config{Error: func(error) {}} // the package's own names are resolved despite the missing imports
	pkg, _ := withoutImports.Check("manifest", positions, files, info)
	require.NotEmpty(t, info.Uses)

	hookFile := regexp.MustCompile(`^(host|found|process)`)
	inHooks := func(at token.Pos) bool { return hookFile.MatchString(filepath.Base(positions.Position(at).Filename)) }
	for use, object := range info.Uses {
		if object.Pkg() == pkg && inHooks(object.Pos()) {
			assert.True(t, inHooks(use.Pos()), "%s uses %s from %s", positions.Position(use.Pos()), use.Name, positions.Position(object.Pos()))
		}
	}
}
