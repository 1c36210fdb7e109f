package rules

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const root = "../../.."

// rule is one statement "return rule(name, …)" in package decide.
type rule struct {
	name, reason   string
	file, function string
	// from and to are the offsets of the rule's conditions. For the last rule of a function, which
	// has none, both are the offset of the statement.
	from, to int
}

// readRules returns all rules in source order.
func readRules(t *testing.T) (rules []rule) {
	t.Helper()
	files, err := filepath.Glob(root + "/internal/decide/*.go")
	require.NoError(t, err)
	for _, file := range files {
		if !strings.HasSuffix(file, "_test.go") {
			rules = append(rules, rulesIn(t, file)...)
		}
	}
	require.NotEmpty(t, rules)
	return rules
}

func rulesIn(t *testing.T, file string) (rules []rule) {
	t.Helper()
	fset := token.NewFileSet()
	tree, err := parser.ParseFile(fset, file, nil, parser.ParseComments)
	require.NoError(t, err)
	above := map[int]string{}
	for _, comment := range tree.Comments {
		above[fset.Position(comment.End()).Line+1] = strings.Join(strings.Fields(comment.Text()), " ")
	}
	ast.PreorderStack(tree, nil, func(n ast.Node, stack []ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok || fmt.Sprint(call.Fun) != "rule" {
			return true
		}
		at := fset.Position(call.Pos())
		require.IsType(t, &ast.ReturnStmt{}, stack[len(stack)-1], "%s: a rule must be returned", at)
		require.IsType(t, &ast.BasicLit{}, call.Args[0], "%s: a rule's name must be a literal", at)
		name, _ := strconv.Unquote(call.Args[0].(*ast.BasicLit).Value)
		from, to := conditions(stack)
		rules = append(rules, rule{name, above[at.Line], file, stack[1].(*ast.FuncDecl).Name.Name, fset.Position(from).Offset, fset.Position(to).Offset})
		return true
	})
	return rules
}

// conditions finds the conditions of the return statement at the top of the stack.
func conditions(stack []ast.Node) (from, to token.Pos) {
	top := len(stack) - 1
	if clause, ok := stack[top-1].(*ast.CaseClause); ok && clause.List != nil {
		return clause.List[0].Pos(), clause.Colon
	}
	if branch, ok := stack[top-2].(*ast.IfStmt); ok {
		return branch.Cond.Pos(), branch.Cond.End()
	}
	return stack[top].Pos(), stack[top].Pos()
}

// switchSource is added to package decide. Without a rule to switch off, it prints those that apply.
const switchSource = `package decide

import (
	"errors"
	"fmt"
	"os"
	"slices"
)

var ruleOff, errRuleOff = os.Getenv("ETCDJOIN_RULE_OFF"), errors.New("the rule is switched off")

func applies(name string, conditions ...bool) bool {
	holds := slices.Contains(conditions, true)
	if holds && ruleOff == "" {
		fmt.Println("RULE", name)
	}
	return holds && name != ruleOff
}
`

// switchable returns sources of package decide in which each rule can be switched off. Its
// condition is then false; a rule without a condition refuses instead.
func switchable(t *testing.T, rules []rule) map[string]string {
	t.Helper()
	sources := map[string]string{root + "/internal/decide/switch.go": switchSource}
	for _, r := range slices.SortedFunc(slices.Values(rules), func(a, b rule) int { return b.from - a.from }) {
		if sources[r.file] == "" {
			raw, err := os.ReadFile(r.file)
			require.NoError(t, err)
			sources[r.file] = string(raw)
		}
		text := sources[r.file]
		code := fmt.Sprintf("applies(%q, %s)", r.name, text[r.from:r.to])
		if r.from == r.to {
			code = fmt.Sprintf("if !applies(%q, true) { return refuse(noMember, errRuleOff) }; ", r.name)
		}
		sources[r.file] = text[:r.from] + code + text[r.to:]
	}
	return sources
}
