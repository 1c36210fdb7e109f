package manifest

import (
	"bytes"
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Encoding a YAML tree again would change its indentation and drop blank lines. So
// each edit changes both the bytes and the tree, and commit checks that they still
// agree. Nodes stay valid across edits.

// maxEdits limits the work, because every edit parses the file again.
const maxEdits = 1000

// commit applies the pending byte changes and compares the parsed result with the tree.
func (d *yamlDoc) commit() {
	d.flush()
	docs, err := loadAll(d.data)
	if d.edits++; d.edits > maxEdits {
		d.refuse("needs too many changes")
	}
	if err != nil || len(docs) == 0 || !adopt(d.root, docs[0]) || d.isJSON && !isJSON(d.data) {
		d.refuse("cannot be changed without changing other values")
	}
}

// adopt reports whether two trees are equal, and copies the positions from parsed
// to n. A zero node stands for newly written text and takes any value.
func adopt(n, parsed *yaml.Node) bool {
	if n.Kind == 0 {
		*n = *parsed
		return true
	}
	n.Line, n.Column = parsed.Line, parsed.Column
	return n.Kind == parsed.Kind && n.Value == parsed.Value && n.Tag == parsed.Tag && n.Anchor == parsed.Anchor &&
		slices.EqualFunc(n.Content, parsed.Content, adopt)
}

// ancestry returns n, its parent and so on up to root; nil if root does not contain n.
func ancestry(root, n *yaml.Node) []*yaml.Node {
	if root == n {
		return []*yaml.Node{n}
	}
	for _, c := range root.Content {
		if path := ancestry(c, n); path != nil {
			return append(path, root)
		}
	}
	return nil
}

// editable reports whether n can be changed, and records the reason otherwise.
func (d *yamlDoc) editable(n *yaml.Node) bool {
	path := ancestry(d.root, n)
	if path == nil {
		d.refuse("is not a plain value")
	}
	for _, a := range path {
		if d.used[a] {
			d.fail(d.overriddenKeyFault(path))
			d.refuse("is shared through the anchor &" + a.Anchor)
		}
	}
	return d.err == nil
}

// errOverriddenKey marks an edit that fails because a merge key overrides the setting.
var errOverriddenKey = errors.New("a merge key overrides the setting")

// overriddenKeyFault returns an error if a node of path overrides a key; otherwise nil.
func (d *yamlDoc) overriddenKeyFault(path []*yaml.Node) error {
	for _, n := range path {
		if key := d.overrides[n]; key != nil {
			return fault(key.Line, "%s %s", key.Value, overriddenWhy).wrapping(errOverriddenKey)
		}
	}
	return nil
}

func isFlow(n *yaml.Node) bool { return n.Style&yaml.FlowStyle != 0 }

// offset returns the start of n, including its tag and anchor.
func (d *yamlDoc) offset(n *yaml.Node) int {
	at := d.skip(0, byteOrderMark)
	for range n.Line - 1 {
		at = d.nextLine(at)
	}
	for range n.Column - 1 {
		at = d.step(at)
	}
	return at
}

var (
	tagAndAnchor   = regexp.MustCompile(`^([&!]\S*[ \t]*)*`)
	quotedScalar   = regexp.MustCompile(`^(?s:"(\\.|[^"\\])*"|'(''|[^'])*')`)
	closingBracket = regexp.MustCompile(`^([\s,]|#[^\r\n]*)*[\]}]`)
	restOfLine     = regexp.MustCompile(`^[ \t]*(,?)[ \t]*[#\r\n]`)
)

// span returns the position of the text of n, without its tag and anchor.
func (d *yamlDoc) span(n *yaml.Node) (start, end int) {
	start = d.offset(n)
	start += len(tagAndAnchor.Find(d.data[start:]))
	end = start
	switch {
	case n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0:
		return start, start + len(quotedScalar.Find(d.data[start:]))
	case n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0:
		end = d.lineEnd(start)
	case len(n.Content) > 0:
		_, end = d.span(n.Content[len(n.Content)-1])
	case n.Kind != yaml.ScalarNode:
		end = d.step(start) // an opening bracket, or the star of an alias
	}
	if isFlow(n) {
		return start, end + len(closingBracket.Find(d.data[end:]))
	}
	for word := range strings.FieldsSeq(n.Value) { // folding changes only white space
		if i := bytes.Index(d.data[end:], []byte(word)); i >= 0 {
			end += i + len(word)
		}
	}
	return start, end
}

// replace replaces node n with the given YAML text.
func (d *yamlDoc) replace(n *yaml.Node, text string) {
	if !d.editable(n) {
		return
	}
	start, end := d.span(n)
	if n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
		text += string(d.data[d.skip(start, "|>+-123456789"):d.lineEnd(start)]) // keep a comment
	}
	d.splice(start, end, only(start == end, " ")+text)
	*n = yaml.Node{}
	d.commit()
}

// setText changes a scalar to a string and keeps its quotes if possible.
func (d *yamlDoc) setText(n *yaml.Node, text string) {
	if scalar(n) != text && d.editable(n) {
		d.replace(n, d.quoteLike(n, text))
	}
}

func (d *yamlDoc) quoteLike(n *yaml.Node, text string) string {
	if d.isJSON {
		return doubleQuoted(text)
	}
	return quoted(n.Style, text, slices.ContainsFunc(ancestry(d.root, n), isFlow))
}

// locate returns the collection that contains n, and the index of n in it. The
// collection is nil if it cannot be changed.
func (d *yamlDoc) locate(n *yaml.Node) (*yaml.Node, int) {
	if path := ancestry(d.root, n); len(path) > 1 && d.editable(path[1]) {
		return path[1], slices.Index(path[1].Content, n)
	}
	return nil, 0
}

// stride returns the number of nodes per element of a collection.
func stride(parent *yaml.Node) int {
	if parent.Kind == yaml.MappingNode {
		return 2
	}
	return 1
}

// insertAt adds a list item, or a key with its value, at index i of parent.Content.
func (d *yamlDoc) insertAt(parent *yaml.Node, i int, text string) {
	if !d.editable(parent) {
		return
	}
	separator := ", "
	if !isFlow(parent) {
		leading := d.leading(d.offset(parent.Content[max(i-stride(parent), 0)]))
		separator = d.newline() + leading
		text = strings.ReplaceAll(text, "\n", d.newline()+strings.Repeat(" ", len(leading)))
	}
	var at int
	switch {
	case len(parent.Content) == 0:
		at, _ = d.span(parent)
		at = d.step(at)
	case i == 0:
		at, text = d.offset(parent.Content[0]), text+separator
	default:
		if _, at = d.span(parent.Content[i-1]); !isFlow(parent) {
			at = d.lineEnd(at)
		}
		text = separator + text
	}
	d.splice(at, at, text)
	for range stride(parent) {
		parent.Content = slices.Insert(parent.Content, i, &yaml.Node{})
	}
	d.commit()
}

// delete removes a list item, or a key with its value. A collection that loses its
// last element becomes [] or {}, because it would otherwise be null.
func (d *yamlDoc) delete(n *yaml.Node) {
	parent, i := d.locate(n)
	if parent == nil {
		return
	}
	j, empty := i+stride(parent), cmp.Or(only(parent.Kind == yaml.MappingNode, "{}"), "[]")
	isOnly := j-i == len(parent.Content)
	switch _, end := d.span(parent.Content[j-1]); {
	case isOnly && (isFlow(parent) || parent == d.root):
		d.replace(parent, empty)
		return
	case isFlow(parent):
		d.cutFromFlow(parent.Content, i, j)
	default:
		d.removeLines(d.offset(n), end)
	}
	if parent.Content = slices.Delete(parent.Content, i, j); isOnly {
		*parent = yaml.Node{}
	}
	if d.commit(); isOnly {
		d.replace(parent, empty)
	}
}

// cutFromFlow removes nodes[i:j] and one comma. If the nodes have their own lines,
// it removes these lines with their comments.
func (d *yamlDoc) cutFromFlow(nodes []*yaml.Node, i, j int) {
	start := d.offset(nodes[i])
	_, end := d.span(nodes[j-1])
	_, previous := d.span(nodes[max(i-1, 0)])
	comma, rest := d.skip(previous, " \t"), restOfLine.FindSubmatch(d.data[end:])
	switch ownLines := rest != nil && strings.TrimSpace(d.leading(start)) == ""; {
	case ownLines && len(rest[1]) > 0:
		d.removeLines(start, end)
	case ownLines && i > 0 && d.has(comma, ","):
		d.splice(comma, comma+1, "")
		d.removeLines(start, end)
	case i > 0:
		d.splice(previous, end, "")
	default:
		d.splice(start, d.offset(nodes[j]), "")
	}
}

// setList changes a list with at least one item. Items that stay keep their comments.
func (d *yamlDoc) setList(list *yaml.Node, words []string) {
	for i := 0; d.err == nil && i < max(len(words), len(list.Content)); {
		switch old := mapped(list.Content[i:], scalar); {
		case i == len(words) || slices.Index(old, words[i]) > 0:
			d.delete(list.Content[i])
			continue
		case len(old) == 0 || slices.Index(words[i:], old[0]) > 0:
			d.insertAt(list, i, d.quoteLike(list.Content[max(i-1, 0)], words[i]))
		default:
			d.setText(list.Content[i], words[i])
		}
		i++
	}
}
