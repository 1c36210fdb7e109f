package compat_test

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/member"
)

// godoc returns the documentation of a package and all examples in its files.
func godoc(t *testing.T, dir string) (*doc.Package, []*doc.Example) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("..", "..", "..", dir, "*.go"))
	require.NoError(t, err)
	fset, files := token.NewFileSet(), make([]*ast.File, len(paths))
	for i, path := range paths {
		files[i], err = parser.ParseFile(fset, path, nil, parser.ParseComments)
		require.NoError(t, err)
	}
	examples := doc.Examples(files...)
	p, err := doc.NewFromFiles(fset, files, dir)
	require.NoError(t, err)
	return p, examples
}

func TestGodocShowsEveryExampleAndDescribesTypesAndFunctions(t *testing.T) {
	for _, dir := range []string{".", "member", "member/statefile", "learner", "cluster", "cluster/clustertest", "manifest", "version"} {
		p, written := godoc(t, dir)
		shown, funcs := p.Examples, p.Funcs
		for _, typ := range p.Types {
			assert.NotEmpty(t, typ.Doc, "%s: %s", dir, typ.Name)
			shown, funcs = append(shown, typ.Examples...), slices.Concat(funcs, typ.Funcs, typ.Methods)
		}
		for _, f := range funcs {
			assert.True(t, f.Doc != "" || slices.Contains([]string{"Error", "Unwrap", "String"}, f.Name), "%s: %s has no comment", dir, f.Name)
			shown = append(shown, f.Examples...)
		}
		for _, e := range written {
			assert.True(t, slices.ContainsFunc(shown, func(s *doc.Example) bool { return s.Name == e.Name }), "%s: Example%s is dropped", dir, e.Name)
		}
	}
}

// go doc does not follow a type alias, so the comment of the alias must list the fields and methods.
func TestAliasCommentsListFieldsAndMethods(t *testing.T) {
	p, _ := godoc(t, "member")
	for name, value := range map[string]any{"Reason": member.Reason(""), "InputError": member.InputError{}, "Intent": member.Intent{}} {
		comment := p.Types[slices.IndexFunc(p.Types, func(typ *doc.Type) bool { return typ.Name == name })].Doc
		typ := reflect.TypeOf(value)
		for method := range reflect.PointerTo(typ).Methods() {
			assert.Contains(t, comment, ") "+method.Name+"(")
		}
		if typ.Kind() == reflect.Struct {
			for _, field := range reflect.VisibleFields(typ) {
				assert.Contains(t, comment, "\t"+field.Name+" ")
			}
		}
	}
}
