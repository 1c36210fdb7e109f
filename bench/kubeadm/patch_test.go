package kubeadm

import (
	"bytes"
	"embed"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// adapter holds the files that are added to kubeadm's etcd package.
//
//go:embed testdata/*.go
var adapter embed.FS

// replaced lists the declarations that are deleted from kubeadm's etcd package. A type is
// deleted with its methods. The listed tests depend on private parts of the deleted client.
// AddMember, which adds a voter directly, is deleted from the interface because it has no caller.
var replaced = map[string][]string{
	"etcd.go": {"Client", "Member", "New", "etcdClient", "etcdMemberStatus", "AddMember"},
	"etcd_test.go": {
		"fakeEtcdClient", "fakeEtcdClientWithStatusResponse", "memberListResult", "memberPromoteResult",
		"TestClient_GetMemberID", "TestListMembers", "TestGetMemberStatus", "TestEvaluateClusterStatus", "TestMemberPromote",
	},
}

// The phase that adds a member gets one more line, because kubeadm's client does not know the new member's image.
const (
	addLine      = "cluster, err = etcdClient.AddMemberAsLearner("
	imageTagLine = "etcdClient.ImageTag = images.GetEtcdImageTag(cfg, kubeadmconstants.SupportedEtcdVersion)\n"
)

// writePhase writes the file original with imageTagLine to patched.
func writePhase(patched, original string) error {
	text, err := os.ReadFile(original)
	if err != nil {
		return err
	}
	before, after, found := strings.Cut(string(text), addLine)
	if !found {
		return fmt.Errorf("%s lacks %q", original, addLine)
	}
	return os.WriteFile(patched, []byte(before+imageTagLine+addLine+after), 0o644)
}

// writeOverlay writes the patched files of kubeadm's packages in appDir to dir, and returns the
// file for the go command's -overlay flag.
func writeOverlay(dir, appDir string) (string, error) {
	pkgDir, phase := filepath.Join(appDir, "util/etcd"), filepath.Join(appDir, "phases/etcd/local.go")
	overlay := map[string]string{phase: filepath.Join(dir, "local.go")}
	if err := writePhase(overlay[phase], phase); err != nil {
		return "", err
	}
	for name, declarations := range replaced {
		kept, err := withoutDeclarations(filepath.Join(pkgDir, name), declarations)
		if err != nil {
			return "", err
		}
		added, err := adapter.ReadFile("testdata/" + name)
		if err != nil {
			return "", err
		}
		for file, text := range map[string][]byte{name: kept, "adapter_" + name: added} {
			overlay[filepath.Join(pkgDir, file)] = filepath.Join(dir, file)
			if err := os.WriteFile(filepath.Join(dir, file), text, 0o644); err != nil {
				return "", err
			}
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "overlay.json")
	return file, os.WriteFile(file, text, 0o644)
}

// withoutDeclarations returns a Go file without the named functions, types and interface methods.
func withoutDeclarations(filename string, names []string) ([]byte, error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, filename, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	file.Decls = slices.DeleteFunc(file.Decls, func(d ast.Decl) bool { return slices.Contains(names, declaredName(d)) })
	for node := range ast.Preorder(file) {
		if i, ok := node.(*ast.InterfaceType); ok {
			i.Methods.List = slices.DeleteFunc(i.Methods.List, func(f *ast.Field) bool { return len(f.Names) > 0 && slices.Contains(names, f.Names[0].Name) })
		}
	}
	blankUnusedImports(file)
	var text bytes.Buffer
	err = format.Node(&text, positions, file)
	return text.Bytes(), err
}

// declaredName returns the name of a function or type, or the receiver type of a method.
func declaredName(node ast.Node) string {
	switch n := node.(type) {
	case *ast.FuncDecl:
		if n.Recv != nil {
			return declaredName(n.Recv.List[0].Type)
		}
		return n.Name.Name
	case *ast.GenDecl:
		if len(n.Specs) == 1 {
			return declaredName(n.Specs[0])
		}
	case *ast.TypeSpec:
		return n.Name.Name
	case *ast.StarExpr:
		return declaredName(n.X)
	case *ast.Ident:
		return n.Name
	}
	return ""
}

func blankUnusedImports(file *ast.File) {
	used := map[string]bool{}
	for node := range ast.Preorder(file) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			used[declaredName(selector.X)] = true
		}
	}
	for _, spec := range file.Imports {
		name := path.Base(strings.TrimSuffix(strings.Trim(spec.Path.Value, `"`), "/v2"))
		if spec.Name != nil {
			name = spec.Name.Name
		}
		if !used[name] {
			spec.Name = ast.NewIdent("_")
		}
	}
}
