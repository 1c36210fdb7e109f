package scenario_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests check that the scenarios and the docs cover every reason and event. This file must
// sort after script_test.go, so that a run with -update checks the renewed results.

// declared returns the variables and constants in file that have the prefix, with their string
// values.
func declared(t *testing.T, file, prefix string) map[string]string {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	require.NoError(t, err)
	names := map[string]string{}
	ast.Inspect(parsed, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok {
			return true
		}
		for i, name := range spec.Names {
			if !strings.HasPrefix(name.Name, prefix) || !name.IsExported() || i >= len(spec.Values) {
				continue
			}
			names[name.Name] = ""
			if text, ok := spec.Values[i].(*ast.BasicLit); ok {
				names[name.Name], err = strconv.Unquote(text.Value)
				require.NoError(t, err)
			}
		}
		return true
	})
	require.NotEmpty(t, names)
	return names
}

// reasonNames returns the names of the library's own reasons.
func reasonNames() (names []string) {
	for name := range reasons {
		if strings.HasPrefix(name, "Err") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// outcomes returns the recorded results of all scenarios.
func outcomes(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, name := range scenarios(t) {
		for variant := range strings.SplitSeq(read(t, "testdata/"+name+".txt"), variantSeparator) {
			_, result, _ := strings.Cut(variant, resultSeparator)
			all[name] += result
		}
	}
	return all
}

func read(t *testing.T, file string) string {
	t.Helper()
	raw, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(raw)
}

func TestEveryErrorReasonOccursInARecordedScenario(t *testing.T) {
	var all strings.Builder
	for _, outcome := range outcomes(t) {
		all.WriteString(outcome)
	}
	for _, name := range reasonNames() {
		if name != "ErrReverted" { // it needs the ready-made hooks, so package manifest tests it
			assert.Regexp(t, `= error .* is .*\b`+name+`\b`, all.String())
		}
	}
}

func TestEveryEventKindOccursInARecordedScenarioAndIsDocumented(t *testing.T) {
	var all strings.Builder
	for _, outcome := range outcomes(t) {
		all.WriteString(outcome)
	}
	kinds := declared(t, "../../../member/event.go", "")
	rows := regexp.MustCompile("(?m)^\\| `([^`]+)` \\| `([^`]+)` \\|").FindAllStringSubmatch(read(t, "../../../docs/reference/events.md"), -1)
	documented := map[string]string{}
	for _, row := range rows {
		documented[row[2]] = row[1]
	}
	assert.Equal(t, kinds, documented)
	for _, kind := range kinds {
		assert.Regexp(t, `(?m)^ +[0-9.]+s  `+kind+`(:|$)`, all.String())
	}
}

func TestRunbookHasEntryForEveryReason(t *testing.T) {
	var documented []string
	for _, heading := range regexp.MustCompile("(?m)^### .*`(Err[A-Za-z]+)`").FindAllStringSubmatch(read(t, "../../../docs/runbook.md"), -1) {
		documented = append(documented, heading[1])
	}
	assert.ElementsMatch(t, reasonNames(), documented)
}

// The runbook advises a search for the text of an error. A browser's search ignores the case of letters.
func TestRunbookContainsTextOfEveryReason(t *testing.T) {
	runbook := strings.ToLower(read(t, "../../../docs/runbook.md"))
	texts := []string{ // calls print these instead of the text of a reason, or as a warning
		"etcd cannot be started on this host", "hook refused", "is not sealed", "has caught up, but the data directory is empty",
		"settings that etcdjoin has not written", "cannot check that the seal",
	}
	for _, row := range reason.All() {
		texts = append(texts, row.Err.Error())
	}
	for _, text := range texts {
		assert.True(t, strings.Contains(runbook, strings.ToLower(text)), "a search of the runbook for %q finds nothing", text)
	}
}

func TestRunbookTableMatchesReasonTable(t *testing.T) {
	const file = "../../../docs/runbook.md"
	text := read(t, file)
	words := map[reason.Retry][]string{}
	for _, row := range reason.All() {
		words[row.Retry] = append(words[row.Retry], linkToSection(text, row.Word))
	}
	badInput := reason.WordOf(&reason.InputError{}) // reason.All omits it, because it has no error variable
	words[badInput.Retry()] = append(words[badInput.Retry()], linkToSection(text, badInput))
	var table strings.Builder
	table.WriteString("| retry | words |\n|---|---|\n")
	for _, retry := range slices.Sorted(maps.Keys(words)) {
		fmt.Fprintf(&table, "| %s | %s |\n", retry, strings.Join(words[retry], ", "))
	}
	between := regexp.MustCompile(`(?s)(<!-- reasons: [^\n]*-->\n).*(<!-- /reasons -->)`)
	rewritten := between.ReplaceAllString(text, "${1}"+table.String()+"${2}")
	require.Contains(t, rewritten, table.String())
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(rewritten), 0o600))
		return
	}
	assert.Equal(t, rewritten, text)
}

// linkToSection returns the word as a link to its section of the runbook, or only the word if it has no section.
func linkToSection(runbook string, word reason.Word) string {
	heading := regexp.MustCompile("(?m)^### (.*`(?:Err|context\\.)?" + string(word) + "`.*)").FindStringSubmatch(runbook)
	if heading == nil {
		return fmt.Sprintf("`%s`", word)
	}
	title := regexp.MustCompile(`[^\w -]`).ReplaceAllString(strings.ToLower(heading[1]), "")
	return fmt.Sprintf("[`%s`](#%s)", word, strings.ReplaceAll(title, " ", "-"))
}
