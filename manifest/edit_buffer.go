package manifest

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	byteOrderMark = "\ufeff"
	whiteSpace    = " \t\r\n"
	lineBreaks    = "\r\n\u0085\u2028\u2029" // as in YAML 1.1
)

// A buffer holds the bytes of a file and the pending changes to them. It keeps the
// first error, so that a series of changes needs only one check at the end.
type buffer struct {
	data    []byte
	splices []splice
	subject fileSetting // the setting being changed, for messages
	err     error
}

// A splice replaces data[from:to].
type splice struct {
	from, to int
	text     string
}

func (b *buffer) splice(from, to int, text string) {
	b.splices = append(b.splices, splice{from, to, text})
}

// flush applies the pending splices to a copy of the data.
func (b *buffer) flush() {
	slices.SortStableFunc(b.splices, func(x, y splice) int { return cmp.Or(x.from-y.from, x.to-y.to) })
	var out []byte
	at := 0
	for _, s := range b.splices {
		out = append(append(out, b.data[at:max(at, s.from)]...), s.text...)
		at = max(at, s.to)
	}
	b.data, b.splices = append(out, b.data[at:]...), nil
}

func (b *buffer) fail(err error) { b.err = cmp.Or(b.err, err) }

// refuse records an error that says why the current setting (b.subject) cannot be changed.
func (b *buffer) refuse(why string) {
	b.fail(fault(b.subject.line, "%s %s: edit it by hand", b.subject.label, why))
}

// skip returns the offset of the first character that is not in chars. The search starts at offset at.
func (b *buffer) skip(at int, chars string) int {
	return len(b.data) - len(bytes.TrimLeft(b.data[at:], chars))
}

// until returns the offset of the first character that is in chars, or the end of the data. The search
// starts at offset at.
func (b *buffer) until(at int, chars string) int {
	if i := bytes.IndexAny(b.data[at:], chars); i >= 0 {
		return at + i
	}
	return len(b.data)
}

func (b *buffer) has(at int, text string) bool { return bytes.HasPrefix(b.data[at:], []byte(text)) }

// step returns the offset of the next character. CRLF counts as one.
func (b *buffer) step(at int) int {
	if b.has(at, "\r\n") {
		return at + 2
	}
	_, width := utf8.DecodeRune(b.data[at:])
	return at + width
}

func (b *buffer) lineEnd(at int) int  { return b.until(at, lineBreaks) }
func (b *buffer) nextLine(at int) int { return b.step(b.lineEnd(at)) }

// leading returns the text between the start of the line and at.
func (b *buffer) leading(at int) string {
	before := bytes.TrimRightFunc(b.data[:at], func(r rune) bool { return !strings.ContainsRune(lineBreaks+byteOrderMark, r) })
	return string(b.data[len(before):at])
}

// newline returns the line break that the file uses.
func (b *buffer) newline() string {
	at := b.until(0, "\r\n")
	return cmp.Or(string(b.data[at:b.step(at)]), "\n")
}

// removeLines removes the lines that contain data[from:to].
func (b *buffer) removeLines(from, to int) { b.splice(from-len(b.leading(from)), b.nextLine(to), "") }

// neighbour returns the index of the name that precedes name in the alphabet, or
// the last index if there is none. Empty names are skipped.
func neighbour(names []string, name string) int {
	index, best := len(names)-1, ""
	for i, n := range names {
		if n != "" && n < name && n >= best {
			index, best = i, n
		}
	}
	return index
}
