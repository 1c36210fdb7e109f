package etcdjoin_test

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPackageCommentsLinkOnlyToExistingNames(t *testing.T) {
	for _, dir := range []string{"member", "cluster"} {
		paths, err := filepath.Glob(dir + "/*.go")
		require.NoError(t, err)
		set, files := token.NewFileSet(), make([]*ast.File, len(paths))
		for i, path := range paths {
			files[i], err = parser.ParseFile(set, path, nil, parser.ParseComments)
			require.NoError(t, err)
		}
		pkg, err := doc.NewFromFiles(set, files, dir)
		require.NoError(t, err)
		// The printer removes the brackets from the link to an existing name.
		assert.NotRegexp(t, `\[[A-Z][\w.]*\]`, string(pkg.Text(pkg.Doc)), dir)
	}
}
