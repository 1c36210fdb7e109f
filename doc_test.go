package etcdjoin_test

import (
	"go/ast"
	"go/doc"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
)

func TestPackageCommentsBeginWithLinksToTenNames(t *testing.T) {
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
		blocks := pkg.Parser().Parse(pkg.Doc).Content
		first := slices.IndexFunc(blocks, func(b comment.Block) bool { _, ok := b.(*comment.List); return ok })
		require.Positive(t, first, "package %s has no list of names", dir)
		var names []string
		for _, item := range blocks[first].(*comment.List).Items {
			for _, text := range item.Content[0].(*comment.Paragraph).Text {
				if link, ok := text.(*comment.DocLink); ok && link.Recv == "" { // only an existing name becomes a link
					names = append(names, link.Name)
				}
			}
		}
		assert.Len(t, names, 10, dir)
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
