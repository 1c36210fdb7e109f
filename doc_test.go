package etcdjoin_test

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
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

func TestUsagePageNamesOnlyExistingFieldsOfDialConfig(t *testing.T) {
	page, err := os.ReadFile("docs/usage.md")
	require.NoError(t, err)
	sentence := regexp.MustCompile("In `DialConfig`, (.*?)\\.\\s").FindSubmatch(page)
	require.NotNil(t, sentence)
	for _, name := range regexp.MustCompile("`(\\w+)`").FindAllSubmatch(sentence[1], -1) {
		_, exists := reflect.TypeFor[etcdjoin.DialConfig]().FieldByName(string(name[1]))
		assert.True(t, exists, "DialConfig has no field %s", name[1])
	}
}
