package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// A yamlDoc is the first document of a YAML file. etcd and the kubelet ignore further documents.
type yamlDoc struct {
	*source
	root   *yaml.Node
	used   map[*yaml.Node]bool // anchored nodes that an alias refers to
	isJSON bool
	edits  int

	overrides map[*yaml.Node]*yaml.Node // by merged value: the key that it overrides
}

// parseYAML parses the data of s. reader names the program that the file is for.
func parseYAML(s *source, reader string) (*yamlDoc, error) {
	if err := checkEntryCount(s.data); err != nil {
		return nil, err
	}
	docs, err := loadAll(s.data)
	if err != nil {
		return nil, yamlFault(s, err)
	}
	if len(docs) == 0 {
		return nil, fault(0, "has no YAML document")
	}
	for _, doc := range docs[1:] {
		s.notes = append(s.notes, Unplaced{doc.Line, "additional YAML document", "is not read by " + reader + ", which uses only the first"})
	}
	d := &yamlDoc{source: s, root: docs[0], used: map[*yaml.Node]bool{}, isJSON: isJSON(s.data), overrides: map[*yaml.Node]*yaml.Node{}}
	d.checkTree(d.root)
	if d.fail(checkAliases(d.root, reader)); d.err == nil {
		d.findOverridden(d.root)
	}
	return d, d.err
}

func isJSON(data []byte) bool { return json.Valid(bytes.TrimPrefix(data, []byte(byteOrderMark))) }

// loadAll returns the root node of each document.
func loadAll(data []byte) (roots []*yaml.Node, err error) {
	loader, err := yaml.NewLoader(bytes.NewReader(data))
	for err == nil {
		var doc yaml.Node
		err = loader.Load(&doc)
		roots = append(roots, doc.Content...)
	}
	return roots, onlyIf(!errors.Is(err, io.EOF), err)
}

var markdownFence = regexp.MustCompile("(?m)^\ufeff?```")

// yamlFault adds the likely cause to a syntax error.
func yamlFault(s *source, err error) error {
	line := func(at []int) int { return 1 + bytes.Count(s.data[:at[0]], []byte("\n")) }
	if at := templates.FindIndex(s.data); at != nil {
		return fault(line(at), "%s", template(string(s.data[at[0]:at[1]])))
	}
	if at := markdownFence.FindIndex(s.data); at != nil {
		return fault(line(at), "is not YAML: remove the Markdown code fence (```)")
	}
	var load *yaml.LoadError
	if !errors.As(err, &load) {
		return fault(0, "is not YAML: %v", err)
	}
	if err := oddSpaceFault(s.data, load.Mark.Line); err != nil {
		return err
	}
	at := (&yamlDoc{source: s}).offset(&yaml.Node{Line: load.Mark.Line, Column: load.Mark.Column})
	return fault(load.Mark.Line, "is not YAML: %s%s", load.Message, only(s.has(at, "\t"), " (indent with spaces, not tabs)"))
}

// oddSpace matches a character that looks like a space, but is text in YAML, in the indentation or
// after a key or a dash. Text that was copied from a web page often has them.
var oddSpace = regexp.MustCompile(`(?m)^\x{feff}?[ -]*(?:[\w."'/-]+:)?([\x{a0}\x{2000}-\x{200b}\x{202f}\x{3000}])`)

// oddSpaceFault returns an error for the first such character up to lastLine; nil if there is none.
func oddSpaceFault(data []byte, lastLine int) error {
	at := oddSpace.FindSubmatchIndex(data)
	if at == nil {
		return nil
	}
	line := 1 + bytes.Count(data[:at[0]], []byte("\n"))
	r, _ := utf8.DecodeRune(data[at[2]:])
	return onlyIf(line <= lastLine, fault(line, "is not YAML: replace the no-break space or similar character (%U) with an ordinary space", r))
}

// checkTree refuses duplicate keys and values without a JSON form, and fills d.used.
func (d *yamlDoc) checkTree(n *yaml.Node) {
	if n.Kind == yaml.AliasNode {
		d.used[n.Alias] = true
	}
	if kind, _ := typed(n); kind == notJSON {
		d.fail(fault(n.Line, "has %q, which cannot be converted to JSON: etcd and the kubelet refuse the file", n.Value))
	}
	seen := map[string]int{}
	for i, c := range n.Content {
		switch {
		case n.Kind != yaml.MappingNode || i%2 == 1 || c.Tag == "!!merge":
		case c.Kind == yaml.MappingNode:
			d.fail(fault(c.Line, "has {{ }} or another mapping as a key, which is invalid: if the file is a template, render it first"))
		case seen[c.Value] > 0:
			d.fail(fault(c.Line, "has key %q twice in one mapping, first in line %d", c.Value, seen[c.Value]))
		default:
			seen[c.Value] = c.Line
		}
		d.checkTree(c)
	}
}

// A yamlType is the type of a node, worded for messages.
type yamlType string

const (
	aText    yamlType = "a string"
	aBool    yamlType = "true or false"
	aNumber  yamlType = "a number"
	aList    yamlType = "a list"
	aMapping yamlType = "a mapping"
	nothing  yamlType = "null"
	notJSON  yamlType = "a value that JSON cannot represent" // infinity, binary data, or a value that contradicts its tag
)

// The booleans of YAML 1.1. The parser implements 1.2, which has fewer.
var (
	yamlTrue  = strings.Fields("y Y yes Yes YES true True TRUE on On ON")
	yamlFalse = strings.Fields("n N no No NO false False FALSE off Off OFF")
)

// typed returns the type and value of n for etcd and the kubelet. Both convert
// YAML 1.1 to JSON: "on" is true, 010 is 8, and 1e3 is 1000.
func typed(n *yaml.Node) (yamlType, string) {
	switch n = resolveAlias(n); {
	case n == nil:
		return nothing, ""
	case n.Kind == yaml.SequenceNode:
		return aList, ""
	case n.Kind == yaml.MappingNode:
		return aMapping, ""
	case (n.Style == 0 || n.Tag == "!!bool") && (slices.Contains(yamlTrue, n.Value) || slices.Contains(yamlFalse, n.Value)):
		return aBool, strconv.FormatBool(slices.Contains(yamlTrue, n.Value))
	case !slices.Contains([]string{"!!int", "!!float", "!!null", "!!bool", "!!binary"}, n.Tag):
		return aText, n.Value
	}
	var value any
	if n.Tag == "!!binary" || n.Decode(&value) != nil {
		return notJSON, ""
	}
	if value == nil {
		return nothing, ""
	}
	if number, err := json.Marshal(value); err == nil {
		return aNumber, string(number)
	}
	return notJSON, ""
}

func typeOf(n *yaml.Node) yamlType {
	kind, _ := typed(n)
	return kind
}

// A yamlEntry is a key of a mapping with its value.
type yamlEntry struct{ key, value *yaml.Node }

// entries returns the entries of a mapping, including those that "<<" merges in. etcd and the
// kubelet apply them from top to bottom, so a merge key overrides the keys above it, contrary to the
// YAML specification. In a list of merged mappings, the first one has priority.
func entries(n *yaml.Node) (all []yamlEntry) {
	keys, visited := map[string]bool{}, map[*yaml.Node]bool{}
	var collect func(*yaml.Node)
	collect = func(n *yaml.Node) {
		if n = resolveAlias(n); n == nil || n.Kind != yaml.MappingNode || visited[n] {
			return
		}
		visited[n] = true
		for i := len(n.Content) - 2; i >= 0; i -= 2 {
			if key, value := n.Content[i], n.Content[i+1]; key.Tag == "!!merge" {
				for _, merged := range append([]*yaml.Node{value}, items(value)...) {
					collect(merged)
				}
			} else if !keys[key.Value] {
				all, keys[key.Value] = append(all, yamlEntry{key, value}), true
			}
		}
	}
	collect(n)
	slices.Reverse(all)
	return all
}

// findOverridden reports the keys in the tree of n that a merge key overrides, and fills d.overrides.
func (d *yamlDoc) findOverridden(n *yaml.Node) {
	if n.Kind == yaml.MappingNode && slices.ContainsFunc(n.Content, func(c *yaml.Node) bool { return c.Tag == "!!merge" }) {
		inEffect := map[string]yamlEntry{}
		for _, e := range entries(n) {
			inEffect[e.key.Value] = e
		}
		for pair := range slices.Chunk(n.Content, 2) {
			if e, found := inEffect[pair[0].Value]; found && e.key != pair[0] && pair[0].Tag != "!!merge" {
				d.overrides[e.value] = pair[0]
				d.notes = append(d.notes, Unplaced{pair[0].Line, pair[0].Value, overriddenWhy})
			}
		}
	}
	for _, c := range n.Content {
		d.findOverridden(c)
	}
}

const overriddenWhy = "is overridden by the merge key (<<) below it: move the merge key to the top of its mapping"

// child returns the value at a path of keys, or nil.
func child(n *yaml.Node, keys ...string) *yaml.Node {
	if len(keys) == 0 {
		return n
	}
	for _, e := range entries(n) {
		if e.key.Value == keys[0] {
			return child(e.value, keys[1:]...)
		}
	}
	return nil
}

// resolveAlias returns the target of an alias, or n itself for any other node.
func resolveAlias(n *yaml.Node) *yaml.Node {
	if n != nil && n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// items returns the elements of a list, or nil for any other node.
func items(n *yaml.Node) []*yaml.Node {
	if typeOf(n) != aList {
		return nil
	}
	return resolveAlias(n).Content
}

// scalar returns the text of a scalar as written, or "" for null and any other node.
func scalar(n *yaml.Node) string {
	if typeOf(n) == nothing {
		return ""
	}
	return resolveAlias(n).Value
}

func nameOf(n *yaml.Node) string { return scalar(child(n, "name")) }
