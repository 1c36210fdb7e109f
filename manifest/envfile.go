package manifest

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
)

// scanEnvironment finds the settings of an environment file.
func scanEnvironment(s *source) error {
	all, ends, err := parseEnvironment(s.buffer)
	if err != nil {
		return err
	}
	if other := otherForm(s.data, all); other != "" {
		return fault(0, "is %s, but the lines of an environment file must be NAME=value", other)
	}
	s.insert = func(flag, value string) {
		at, line := len(s.data), setting.Variable(flag)+"="+envQuoted(value)
		if i := neighbour(mapped(all, func(f fileSetting) string { return only(f.isVariable(), f.label) }), setting.Variable(flag)); i >= 0 {
			at = s.nextLine(ends[i])
		}
		if s.leading(at) == "" {
			s.splice(at, at, line+s.newline())
		} else {
			s.splice(at, at, s.newline()+line)
		}
	}
	for _, f := range filter(all, func(f fileSetting) bool { return !f.isKnown() }) {
		s.addFlagsIn(f)
	}
	return s.addVariables(all)
}

// otherForm describes data if it is another of etcd's files, and returns "" otherwise. Most of its lines
// would be ignored, and an edit would damage it.
func otherForm(data []byte, variables []fileSetting) string {
	hasCommand := slices.ContainsFunc(variables, func(f fileSetting) bool { return f.label == "ExecStart" })
	if hasCommand && bytes.Contains(data, []byte("[Service]")) {
		return "a systemd unit"
	}
	if len(variables) > 0 {
		return ""
	}
	for line := range strings.Lines(string(data)) {
		key, _, isKey := strings.Cut(line, ":")
		key = strings.Trim(key, whiteSpace+`{"`)
		if isKey && (key == "apiVersion" || setting.ByKey[key] != nil) {
			return "a YAML or JSON file"
		}
	}
	return ""
}

// addFlagsIn records the flags in a variable that a unit passes to etcd, such as Debian's DAEMON_ARGS.
func (s *source) addFlagsIn(v fileSetting) {
	for _, word := range strings.Fields(v.value) {
		flag, _, _ := strings.Cut(strings.TrimLeft(word, "-"), "=")
		if strings.HasPrefix(word, "-") && setting.ByFlag[flag] != nil {
			s.inVariables = append(s.inVariables, fileSetting{rows: setting.ByFlag[flag], name: flag, label: v.label, line: v.line})
		}
	}
}

// refuseInVariable fails for each flag inside a variable that would have to change.
func (s *source) refuseInVariable(mustChange func(fileSetting) bool) {
	for _, f := range filter(s.inVariables, mustChange) {
		s.fail(fault(f.line, "%s has --%s, which cannot be changed there: remove it, or move it to %s", f.label, f.name, setting.Variable(f.name)))
	}
}

// notFlags lists the variables of etcd that have no flag.
var notFlags = []string{"ETCD_UNSUPPORTED_ARCH", "ETCD_VERSION", "ETCD_CLIENT_DEBUG"}

// addVariables separates etcd's settings from other variables.
func (s *source) addVariables(all []fileSetting) error {
	for _, f := range all {
		switch {
		case f.label == "ETCD_CONFIG_FILE" && !f.none:
			return fault(f.line, "%s makes etcd ignore all variables and flags: read that file instead", f.label)
		case f.name == "" || f.label == "ETCD_VERSION":
			s.notes = append(s.notes, Unplaced{f.line, f.label, "is not an etcd setting"})
		case slices.Contains(notFlags, f.label):
			s.notes = append(s.notes, Unplaced{f.line, f.label, "is read by etcd but has no flag, so Render omits it: set it in the service or in Pod.Env"})
		default:
			s.settings = append(s.settings, f)
		}
	}
	return nil
}

// variableSetting returns the setting that a variable stands for.
func variableSetting(name, value string, line int) fileSetting {
	f := fileSetting{label: name, value: value, line: line, none: value == ""}
	flag := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(name, "ETCD_"), "_", "-"))
	if setting.Variable(flag) == name {
		f.name, f.rows = flag, setting.ByFlag[flag]
	}
	return f
}

// parseEnvironment parses a file like systemd's EnvironmentFile=. It returns all
// variables and the offsets at which they end. Like systemd, it ignores lines without "=" and
// assignments to invalid names.
func parseEnvironment(b *buffer) (all []fileSetting, ends []int, err error) {
	for line, start, end := 1, 0, 0; b.skip(end, whiteSpace) < len(b.data); {
		next := b.skip(end, whiteSpace)
		line += bytes.Count(b.data[start:next], []byte("\n"))
		start, end = next, b.until(next, "\r\n")
		if !b.has(start, "#") && !b.has(start, ";") {
			var f fileSetting
			if f, end, err = parseAssignment(b, start, line); err != nil {
				return nil, nil, err
			}
			if envName.MatchString(f.label) {
				all, ends = append(all, f), append(ends, end)
			}
		} else if b.data[end-1] == '\\' {
			return nil, nil, fault(line, "has a comment that ends in a backslash, after which some systemd versions ignore the next line")
		}
	}
	return all, ends, checkDuplicates(all)
}

// parseAssignment parses a line that is not a comment. f is zero if the line has no "=".
func parseAssignment(b *buffer, start, line int) (f fileSetting, end int, err error) {
	equals := b.until(start+1, "=\r\n") // for systemd, a leading "=" is part of the name
	name := strings.TrimRight(string(b.data[start:equals]), " \t")
	wholeLine := string(b.data[start:b.until(start, "\r\n")])
	switch words := strings.Fields(name); {
	case len(words) > 1 && words[0] == "export":
		return f, 0, fault(line, `starts with "export", so systemd ignores the line: remove that word`)
	case strings.HasPrefix(name, byteOrderMark):
		return f, 0, fault(line, "begins with a byte order mark, which systemd reads as part of the first variable name")
	case !envName.MatchString(name) && template(wholeLine) != "":
		return f, 0, fault(line, "%s", template(wholeLine))
	case !b.has(equals, "="):
		return f, equals, nil
	}
	from := b.skip(equals+1, " \t")
	value, end, comment := envValue(b, from)
	if end < 0 {
		return f, 0, fault(line, "has an unclosed quote")
	}
	f = variableSetting(name, value, line)
	if comment {
		f.readErr = fault(line, "%s has a comment after its value, which systemd reads as part of the value: move the comment to a separate line", name)
	}
	f.remove = func() { b.removeLines(start, end) }
	f.write = func(flag, newValue string) {
		b.splice(start, start+len(name), setting.Variable(flag))
		if newValue != value {
			b.splice(from, end, requotedEnv(b.data[from:end], newValue))
		}
	}
	return f, end, nil
}

// envValue parses a value: any number of quoted parts, then a plain part in which
// quotes are ordinary characters. end is -1 if a closing quote is missing.
func envValue(b *buffer, from int) (value string, end int, comment bool) {
	var text []byte
	var quote byte
	plain, kept := false, 0 // kept is the length of text without trailing blanks
	for end = from; end < len(b.data) && (quote != 0 || b.data[end] != '\r' && b.data[end] != '\n'); end++ {
		switch c := b.data[end]; {
		case quote != 0 && c == quote:
			quote = 0
		case c == '\\' && quote != '\'':
			text = append(text, envUnescape(b.data[end+1:], quote != 0)...)
			end, plain = min(end+1, len(b.data)-1), quote == 0
		case quote != 0:
			text = append(text, c)
		case !plain && (c == '"' || c == '\''):
			quote = c
		case c == ' ' || c == '\t':
			text = append(text, only(plain, string(c))...)
			continue
		default:
			comment = comment || b.has(end-1, " #") || b.has(end-1, "\t#")
			text, plain = append(text, c), true
		}
		kept = len(text)
	}
	if quote != 0 {
		end = -1
	}
	return string(text[:kept]), end, comment
}

// envUnescape returns the text that a backslash and the first byte of rest stand for.
func envUnescape(rest []byte, inQuotes bool) string {
	if len(rest) == 0 || rest[0] == '\n' || rest[0] == '\r' && !inQuotes {
		return ""
	}
	return only(inQuotes && !bytes.ContainsAny(rest[:1], "\"\\`$"), `\`) + string(rest[:1])
}

// requotedEnv quotes a value like the old one.
func requotedEnv(old []byte, value string) string {
	switch {
	case bytes.HasPrefix(old, []byte(`'`)) && !strings.Contains(value, "'"):
		return "'" + value + "'"
	case bytes.HasPrefix(old, []byte(`"`)):
		return `"` + envEscape.Replace(value) + `"`
	}
	return envQuoted(value)
}

const environmentHeader = "# etcd's settings. Read by systemd (EnvironmentFile=).\n"

// environment returns one line per setting, sorted. etcd only warns about unknown variables, but
// exits if a setting is both a variable and a flag.
func (r *resolved) environment() []byte {
	flags := r.flags()
	lines := make([]string, 0, len(flags))
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		lines = append(lines, setting.Variable(name)+"="+envQuoted(flags[name])+"\n")
	}
	slices.Sort(lines)
	return []byte(environmentHeader + strings.Join(lines, ""))
}

// envQuoted quotes and escapes a value for systemd's EnvironmentFile= (see systemd.exec), which
// does not expand variables. Plain values stay unquoted, so that other programs can read them too.
func envQuoted(value string) string {
	if strings.Trim(value, envPlain) == "" {
		return value
	}
	return `"` + envEscape.Replace(value) + `"`
}

const envPlain = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_./:=,@%+-[]*"

var envEscape = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "`", "\\`", `$`, `\$`)
