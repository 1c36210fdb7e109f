package deps

import (
	"cmp"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// repository returns the repository root. It skips the test in a downloaded module, which lacks the
// nested modules.
func repository(t *testing.T) string {
	t.Helper()
	root := filepath.Join("..", "..", "..")
	if _, err := os.Stat(filepath.Join(root, "etcdtest", "e2e")); err != nil {
		t.Skip("the other modules are not in this copy of the module:", err)
	}
	return root
}

// pages returns the Markdown files of the manual, and those beside the code.
func pages(t *testing.T, root string) (paths []string) {
	t.Helper()
	for _, dir := range []string{".", "docs", "docs/*", "manifest", "internal", "internal/tests", "examples", "examples/*", "bench", "bench/kubeadm"} {
		found, err := filepath.Glob(filepath.Join(root, dir, "*.md"))
		require.NoError(t, err)
		paths = append(paths, found...)
	}
	return paths
}

func TestEveryTestCitedInDocsExists(t *testing.T) {
	root := repository(t)
	defined := map[string]bool{}
	declared := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	require.NoError(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range declared.FindAllSubmatch(text, -1) {
			defined[string(m[1])] = true
		}
		return err
	}))
	var named [][][]byte
	for _, page := range pages(t, root) {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		named = append(named, regexp.MustCompile("`(Test\\w+)`").FindAllSubmatch(text, -1)...)
	}
	require.NotEmpty(t, named)
	for _, m := range named {
		assert.True(t, defined[string(m[1])], "no test is named %s", m[1])
	}
}

// An example must compile when it is copied from the documentation.
func TestExamplesOutsideEtcdtestAreSelfContained(t *testing.T) {
	files, err := filepath.Glob("../../../*/example*_test.go")
	require.NoError(t, err)
	more, err := filepath.Glob("../../../cluster/clustertest/example*_test.go")
	require.NoError(t, err)
	shown := 0
	for _, name := range append(files, more...) {
		if strings.Contains(name, "/etcdtest/") {
			continue // these examples need a testing.T
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		require.NoError(t, err)
		for _, example := range doc.Examples(file) {
			assert.NotNil(t, example.Play, "%s: Example%s uses declarations from outside the example", name, example.Name)
			shown++
		}
	}
	assert.Greater(t, shown, 30)
}

func TestDocsLinkToExistingFilesAndExportedNames(t *testing.T) {
	root := repository(t)
	exported := exportedNames(t, root)
	link := regexp.MustCompile(`\]\(([^)#: ]+)[^): ]*\)`)
	name := regexp.MustCompile("`(\\w+)\\.([A-Z]\\w*)")
	links, names := 0, 0
	for _, page := range pages(t, root) {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		for _, m := range link.FindAllSubmatch(text, -1) {
			_, err := os.Stat(filepath.Join(filepath.Dir(page), string(m[1])))
			assert.NoError(t, err, page)
			links++
		}
		for _, m := range name.FindAllSubmatch(text, -1) {
			if of := exported[string(m[1])]; of != nil { // skips names of other libraries
				assert.True(t, of[string(m[2])], "%s names %s.%s, which does not exist", page, m[1], m[2])
				names++
			}
		}
	}
	assert.Greater(t, links, 20)
	assert.Greater(t, names, 30)
}

// Hints, comments, samples and alerts name pages by their path in the repository.
func TestPagesNamedInAnyFileExist(t *testing.T) {
	root := repository(t)
	page, named := regexp.MustCompile(`\bdocs/[\w/-]+\.md\b`), 0
	require.NoError(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err == nil && entry.IsDir() && entry.Name() == ".git":
			return fs.SkipDir
		case err != nil || !entry.Type().IsRegular():
			return err
		}
		for _, name := range page.FindAllString(readText(t, path), -1) {
			assert.FileExists(t, filepath.Join(root, name), "named in %s", path)
			named++
		}
		return nil
	}))
	assert.Greater(t, named, 100)
}

func TestDocsLinkToExistingHeadings(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#: ]+\.md)?#([^) ]+)\)`)
	for _, page := range pages(t, repository(t)) {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			target := filepath.Join(filepath.Dir(page), cmp.Or(m[1], filepath.Base(page)))
			assert.True(t, anchors(t, target)[m[2]], "%s links to %s#%s, which does not exist", page, m[1], m[2])
		}
	}
}

// anchors returns the names that GitHub gives to the headings of a page.
func anchors(t *testing.T, page string) map[string]bool {
	t.Helper()
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	names, punctuation := map[string]bool{}, regexp.MustCompile(`[^\w -]`)
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)`).FindAllStringSubmatch(string(text), -1) {
		words := punctuation.ReplaceAllString(strings.ToLower(heading[1]), "")
		names[strings.ReplaceAll(words, " ", "-")] = true
	}
	return names
}

// exportedNames maps each package to its exported names, and each type to its fields and methods.
func exportedNames(t *testing.T, root string) map[string]map[string]bool {
	t.Helper()
	names := map[string]map[string]bool{}
	add := func(of, name string) {
		if names[of] == nil {
			names[of] = map[string]bool{}
		}
		names[of][name] = true
	}
	for _, dir := range []string{".", "version", "cluster", "cluster/clustertest", "member", "member/statefile", "learner", "manifest",
		"manifest/podpatch", "embedded", "etcdtest"} {
		files, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
		require.NoError(t, err)
		for _, path := range files {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			ast.Inspect(file, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.FuncDecl:
					add(receiver(n, file.Name.Name), n.Name.Name)
					return false
				case *ast.TypeSpec:
					add(file.Name.Name, n.Name.Name)
					for _, field := range fields(n.Type) {
						add(n.Name.Name, field)
					}
				case *ast.ValueSpec:
					for _, id := range n.Names {
						add(file.Name.Name, id.Name)
					}
				}
				return true
			})
		}
	}
	return names
}

// receiver returns the receiver type of a method, or pkg for a function.
func receiver(f *ast.FuncDecl, pkg string) string {
	if f.Recv == nil {
		return pkg
	}
	of := f.Recv.List[0].Type
	if star, ok := of.(*ast.StarExpr); ok {
		of = star.X
	}
	if generic, ok := of.(*ast.IndexExpr); ok {
		of = generic.X
	}
	return of.(*ast.Ident).Name
}

func fields(of ast.Expr) (names []string) {
	list := &ast.FieldList{}
	switch of := of.(type) {
	case *ast.StructType:
		list = of.Fields
	case *ast.InterfaceType:
		list = of.Methods
	}
	for _, field := range list.List {
		for _, id := range field.Names {
			names = append(names, id.Name)
		}
	}
	return names
}

// go doc lists a constant under its type only if the declaration names that type.
func TestReferenceOfMemberListsValuesOfEachOption(t *testing.T) {
	set := token.NewFileSet()
	var files []*ast.File
	for _, name := range []string{"policy.go", "reasons.go"} {
		file, err := parser.ParseFile(set, filepath.Join(repository(t), "member", name), nil, parser.ParseComments)
		require.NoError(t, err)
		files = append(files, file)
	}
	reference, err := doc.NewFromFiles(set, files, "member")
	require.NoError(t, err)
	var withValues []string
	for _, typ := range reference.Types {
		if len(typ.Consts) > 0 {
			withValues = append(withValues, typ.Name)
		}
	}
	assert.Subset(t, withValues, []string{"Do", "OnFailure", "SameName", "Slot", "Moment", "Order", "Retry"})
}
