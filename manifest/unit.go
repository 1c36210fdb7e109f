package manifest

import (
	"bytes"
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	defaultProgram         = "/usr/local/bin/etcd"
	defaultEnvironmentFile = "/etc/etcd/etcd.env"
)

// UnitFile returns the systemd unit that starts etcd with the [Environment] file from
// [Spec.Render]. The result depends only on Spec.Unit.
//
//   - Type=notify: etcd notifies systemd when it serves clients, which can take long for a
//     learner. So the start has no time limit; systemd's 90 s would stop a learner that
//     restores a large snapshot. Start the unit with systemctl start --no-block.
//   - Restart=on-failure: a removed member exits with status 0 and must stay down. Restarts
//     are unlimited, because a joiner may exit until its peers know about it.
func (s Spec) UnitFile() ([]byte, error) {
	var faults Faults
	u := s.Unit
	u.Program = cmp.Or(u.Program, defaultProgram)
	u.EnvironmentFile = cmp.Or(u.EnvironmentFile, defaultEnvironmentFile)
	checkUnitWord("Unit.Program", u.Program, true, &faults)
	checkUnitWord("Unit.EnvironmentFile", u.EnvironmentFile, true, &faults)
	checkUnitWord("Unit.User", u.User, false, &faults)
	checkUnitWord("Unit.Group", u.Group, false, &faults)
	if err := faults.err(); err != nil {
		return nil, err
	}
	return []byte(u.text()), nil
}

func (u Unit) text() string {
	lines := []string{
		"[Unit]",
		"Description=etcd",
		"Documentation=https://etcd.io/docs/",
		"Wants=network-online.target",
		"After=network-online.target",
		"# A joiner exits until its peers know of it: never give up.",
		"StartLimitIntervalSec=0",
		"",
		"[Service]",
		"Type=notify",
		"# etcd says that it serves only when it has caught up, which may take hours.",
		"TimeoutStartSec=infinity",
		"EnvironmentFile=" + u.EnvironmentFile,
		"ExecStart=" + u.Program,
	}
	if u.User != "" {
		lines = append(lines, "User="+u.User)
	}
	if u.Group != "" {
		lines = append(lines, "Group="+u.Group)
	}
	lines = append(lines,
		"# A removed member exits with 0 and must stay down.",
		"Restart=on-failure",
		"RestartSec=5s",
		"LimitNOFILE=65536",
		"",
		"[Install]",
		"WantedBy=multi-user.target",
		"")
	return strings.Join(lines, "\n")
}

// checkUnitWord allows only characters that systemd reads literally. This excludes spaces, quotes,
// % and $.
func checkUnitWord(field, word string, isPath bool, faults *Faults) {
	switch {
	case strings.Trim(word, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_./:@+-") != "":
		faults.add(field, "must be letters, digits and _./:@+- only, which systemd reads literally, not %q", word)
	case isPath && (!path.IsAbs(word) || path.Clean(word) != word):
		faults.add(field, "must be an absolute path without . or .., not %q", word)
	}
}

// A unitOption is one assignment in a section of a unit file.
type unitOption struct {
	name, value string
	file        string // "" for the unit itself
	line        int
	words       []word // the value of an option that holds a list, before expansion

	insertAbove func(line string) // adds a line to the option's file
}

// texts returns the words of the value, before expansion.
func (o unitOption) texts() []string {
	words, _ := unitWords(o.value)
	return mapped(words, func(s splice) string { return s.text })
}

// padding replaces the comments and line breaks inside a continued line, so that
// offsets in the joined line match those in the file.
const padding = "\x00"

// parseSection returns the options of one section, such as [Service].
func parseSection(b *buffer, wanted string) (options []unitOption, err error) {
	section, line := "", 1
	for at := b.skip(0, byteOrderMark); at < len(b.data); {
		joined, next := joinedLine(b, at)
		text := strings.TrimSpace(strings.ReplaceAll(joined, padding, ""))
		name, value, _ := strings.Cut(text, "=")
		o := unitOption{name: strings.TrimSpace(name), value: strings.TrimSpace(value), line: line}
		start := at
		o.insertAbove = func(added string) { b.splice(start, start, added+b.newline()) }
		switch {
		case strings.HasPrefix(text, "["):
			section, err = text, onlyIf(!strings.HasSuffix(text, "]"), fault(line, "has an invalid section header"))
		case section != wanted:
		case strings.HasPrefix(text, "-") || strings.HasSuffix(text, ` \`):
			err = fault(line, "has a broken continuation line: each line except the last must end in a backslash, without space after it")
		case o.value != "" && slices.Contains([]string{"ExecStart", "Environment", "UnsetEnvironment"}, o.name):
			o.words, err = optionWords(b, at, joined, line)
			fallthrough
		default:
			options = append(options, o)
		}
		if err != nil {
			return nil, err
		}
		line, at = line+bytes.Count(b.data[at:next], []byte("\n")), next
	}
	return options, nil
}

// joinedLine returns the line at an offset with its continuation lines, and the
// offset of the following line. A comment results in an empty line.
func joinedLine(b *buffer, at int) (joined string, next int) {
	var text []byte
	for more := true; more && at < len(b.data); at = next {
		line := b.data[at:b.until(at, "\r\n")]
		next = b.step(at + len(line))
		if first := b.skip(at, " \t"); b.has(first, "#") || b.has(first, ";") {
			line, more = nil, text != nil
		} else if more = (len(line)-len(bytes.TrimRight(line, `\`)))%2 == 1; more {
			line = append(slices.Clone(line[:len(line)-1]), ' ')
		}
		text = append(append(text, line...), strings.Repeat(padding, next-at-len(line))...)
	}
	return strings.TrimRight(string(text), padding), next
}

// optionWords splits the value of a joined line, which starts at offset base in b.
func optionWords(b *buffer, base int, joined string, line int) ([]word, error) {
	equals := strings.IndexByte(joined, '=') + 1
	spans, ok := unitWords(joined[equals:])
	words, left := make([]word, len(spans)), len(spans)
	previous, separator := base+equals, " "
	for i, s := range spans {
		gapStart, from, to := previous, base+equals+s.from, base+equals+s.to
		gap := b.data[gapStart:from]
		if n := bytes.Count(gap, []byte("\n")); n > 0 {
			line, separator = line+n, ` \`+only(bytes.Contains(gap, []byte("\r")), "\r")+"\n"+b.leading(from)
		}
		if bytes.ContainsAny(gap, "#;") {
			gapStart = from // keep the comment if the word is removed
		}
		before := separator
		words[i], previous = word{text: s.text, line: line}, to
		words[i].set = func(text string, _ bool) { b.splice(from, to, unitQuoted(text, b.has(from, `"`))) }
		words[i].append = func(text string) { b.splice(to, to, before+unitQuoted(text, false)) }
		words[i].remove = func() {
			b.splice(gapStart, to, "")
			if left--; left == 0 { // an empty option would reset the earlier ones
				b.removeLines(base, base+len(joined))
			}
		}
	}
	return words, onlyIf(!ok, fault(line, "has an unclosed quote"))
}

func unitQuoted(text string, always bool) string {
	if always || strings.ContainsAny(text, whiteSpace+`"'\;#`) {
		return strconv.Quote(text)
	}
	return text
}

// unitWords splits text like systemd: at white space, with quotes around any part
// of a word and with C escapes. ok is false if a closing quote is missing.
func unitWords(text string) (words []splice, ok bool) {
	var quote byte
	for rest := text; ; {
		if rest = strings.TrimLeft(rest, whiteSpace+padding); rest == "" {
			return words, quote == 0
		}
		from, word := len(text)-len(rest), []byte{}
		for rest != "" && (quote != 0 || strings.IndexByte(whiteSpace, rest[0]) < 0) {
			c := rest[0]
			switch {
			case c == '\\' && len(rest) > 1:
				word, rest = appendEscape(word, rest)
				continue
			case c == padding[0]:
			case c == quote:
				quote = 0
			case quote == 0 && (c == '"' || c == '\''):
				quote = c
			default:
				word = append(word, c)
			}
			rest = rest[1:]
		}
		words = append(words, splice{from, len(text) - len(rest), string(word)})
	}
}

// appendEscape decodes the escape at the start of text. An unknown one is kept.
func appendEscape(word []byte, text string) (_ []byte, rest string) {
	if i := strings.IndexByte(`s'";`, text[1]); i >= 0 {
		return append(word, ` '";`[i]), text[2:]
	}
	switch r, multibyte, rest, err := strconv.UnquoteChar(text, 0); {
	case err != nil || r == 0:
		return append(word, text[:2]...), text[2:]
	case multibyte:
		return utf8.AppendRune(word, r), rest
	default:
		return append(word, byte(r)), rest
	}
}
