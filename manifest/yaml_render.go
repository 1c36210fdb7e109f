package manifest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
)

// A yamlMap is an ordered mapping. Values are yamlMap, yamlSeq, string, rawScalar, int or bool.
// This package formats YAML itself, so that a library update cannot change the output.
type yamlMap []yamlField

type yamlField struct {
	key   string
	value any
}

type yamlSeq []any

// with adds a field, unless its value is empty.
func (m yamlMap) with(key string, value any) yamlMap {
	inner, isMap := value.(yamlMap)
	seq, isSeq := value.(yamlSeq)
	if value == "" || value == false || (isMap || isSeq) && len(inner)+len(seq) == 0 {
		return m
	}
	return append(m, yamlField{key, value})
}

func (m yamlMap) byKey() map[string]any {
	values := make(map[string]any, len(m))
	for _, f := range m {
		values[f.key] = f.value
	}
	return values
}

func (m yamlMap) bytes() []byte { return []byte(blockText(m) + "\n") }

// blockText formats a value with the layout of the Kubernetes tools.
func blockText(value any) string {
	indented := func(v any) string { return strings.ReplaceAll(blockText(v), "\n", "\n  ") }
	switch v := value.(type) {
	case yamlSeq:
		return "- " + strings.Join(mapped(v, indented), "\n- ")
	case yamlMap:
		return strings.Join(mapped(v, func(f yamlField) string {
			switch f.value.(type) {
			case yamlMap:
				return blockText(f.key) + ":\n  " + indented(f.value)
			case yamlSeq:
				return blockText(f.key) + ":\n" + blockText(f.value)
			}
			return blockText(f.key) + ": " + blockText(f.value)
		}), "\n")
	case string:
		return quoted(0, v, false)
	}
	return fmt.Sprint(value)
}

// flowText formats a value on one line, as both YAML and JSON.
func flowText(value any) string {
	switch v := value.(type) {
	case yamlSeq:
		return "[" + strings.Join(mapped(v, flowText), ", ") + "]"
	case yamlMap:
		return "{" + strings.Join(mapped(v, func(f yamlField) string { return flowText(f) }), ", ") + "}"
	case yamlField:
		return doubleQuoted(v.key) + ": " + flowText(v.value)
	case string:
		return doubleQuoted(v)
	}
	return fmt.Sprint(value)
}

// plainString matches words, paths, flags, IPv4 addresses and quantities. Without
// quotes they are strings in YAML 1.1 and 1.2, except for yamlKeywords.
var (
	plainString  = regexp.MustCompile(`^((--[A-Za-z0-9]|[/A-Za-z])[\w./:=@+%()$~,?&-]*|\d+(\.\d+){3}|\d+(m|Ki|Mi|Gi|Ti))$`)
	yamlKeywords = slices.Concat(yamlTrue, yamlFalse, []string{"null"})
)

// quoted formats a string in a style if that is safe, otherwise in double quotes.
func quoted(style yaml.Style, text string, inFlow bool) string {
	switch {
	case style&yaml.SingleQuotedStyle != 0 && !strings.ContainsFunc(text, setting.Unprintable):
		return "'" + strings.ReplaceAll(text, "'", "''") + "'"
	case style&yaml.DoubleQuotedStyle != 0, !plainString.MatchString(text), strings.HasSuffix(text, ":"),
		slices.Contains(yamlKeywords, strings.ToLower(text)), inFlow && strings.ContainsAny(text, ":(),?&"):
		return doubleQuoted(text)
	}
	return text
}

// doubleQuoted quotes v so that it is valid in both YAML and JSON.
func doubleQuoted(v string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range v {
		switch {
		case r == '"' || r == '\\':
			b.WriteString(`\` + string(r))
		case setting.Unprintable(r) || r == utf8.RuneError || r == '\u00a0':
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}
