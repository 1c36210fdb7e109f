package manifest

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/version"
)

// Args returns etcd's command-line arguments: one --flag=value for each setting, sorted by flag.
func (s Spec) Args() ([]string, error) {
	r, faults := s.resolve()
	if err := faults.err(); err != nil {
		return nil, err
	}
	return r.args(), nil
}

func (r *resolved) args() []string {
	flags := r.flags()
	args := make([]string, 0, len(flags))
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		args = append(args, "--"+name+"="+flags[name])
	}
	return args
}

// flags returns the values of all settings, keyed by the flag names of the etcd version.
func (r *resolved) flags() map[string]string {
	return r.spelled(setting.Spell, func(s setting.Spelling) string { return s.Flag })
}

// spelled returns the values of all settings, keyed by flag name or config file key. The value of
// feature-gates lists the known gates, sorted, and then the unknown ones.
func (r *resolved) spelled(spell func(string, version.Version) (setting.Spelling, bool), nameOf func(setting.Spelling) string) map[string]string {
	all := maps.Clone(r.Unknown)
	var gates []string
	for name, value := range r.values {
		if s, ok := spell(name, r.table); s.Gate != "" {
			gates = append(gates, s.Gate+"="+value)
		} else if ok {
			all = withEntry(all, nameOf(s), value)
		}
	}
	slices.Sort(gates)
	if more := all[setting.FeatureGates]; more != "" {
		gates = append(gates, more)
	}
	if delete(all, setting.FeatureGates); len(gates) > 0 {
		all = withEntry(all, setting.FeatureGates, strings.Join(gates, ","))
	}
	return all
}

// ReadArgs reads what follows the program on etcd's command line, as Go's flag
// package does: one dash or two, --a=b or --a b. Errors are [*SourceError], with
// the argument's number, from 1, as the line.
func ReadArgs(args []string) (Reading, error) {
	words := make([]word, len(args))
	for i, arg := range args {
		words[i] = word{text: arg, line: i + 1}
	}
	flags, _, err := parseFlags(words)
	if err := cmp.Or(err, checkDuplicates(flags)); err != nil {
		return Reading{}, err
	}
	return (&source{settings: flags}).read()
}

// A word is one argument of a command line, in a pod or in a unit.
type word struct {
	text    string
	line    int
	dynamic bool // text contains references that the kubelet or systemd expands

	set    func(text string, dynamic bool)
	remove func()
	append func(text string) // adds a word after this one
}

// parseFlags parses the words like etcd. It also returns the last word of each flag.
func parseFlags(words []word) (flags []fileSetting, last []word, err error) {
	for len(words) > 0 {
		f, used, err := parseFlag(words)
		switch {
		case err != nil:
			return nil, nil, err
		case f.name == "config-file":
			return nil, nil, fault(f.line, "%s makes etcd ignore all its other flags: read %s instead", f.label, f.value)
		case slices.Contains(setting.NotSettings, f.name):
			return nil, nil, fault(f.line, "%s makes etcd print and exit", f.label)
		}
		flags, last, words = append(flags, f.inWords(words[:used])), append(last, words[used-1]), words[used:]
	}
	return flags, last, nil
}

var secondFlag = regexp.MustCompile(` --[a-z0-9]`)

// parseFlag parses the first flag, which uses one or two words.
func parseFlag(words []word) (f fileSetting, used int, err error) {
	w := words[0]
	name, value, joined := strings.Cut(strings.TrimLeft(w.text, "-"), "=")
	f = fileSetting{rows: setting.ByFlag[name], name: name, label: "--" + name, value: value, line: w.line}
	switch space := strings.IndexAny(name, whiteSpace); {
	case name == "" || w.text[0] != '-' || strings.HasPrefix(w.text, "---"):
		err = fault(w.line, "%q is not a flag: etcd exits", w.text)
	case space > 0:
		err = fault(w.line, "--%s is followed by a space and its value in one argument, so etcd exits: use = or two arguments", name[:space])
	case secondFlag.MatchString(value):
		err = fault(w.line, "--%s has another flag in the same argument, which etcd reads as part of the value", name)
	case joined:
	case f.row().Kind == setting.Boolean, !f.isKnown() && (len(words) == 1 || strings.HasPrefix(words[1].text, "-")):
		f.value = "true"
	case len(words) == 1:
		err = fault(w.line, "%s needs a value: etcd exits", f.label)
	default:
		f.value = words[1].text
		return f, 2, nil
	}
	return f, 1, err
}

// inWords returns f with write and remove functions that edit the flag's one or two arguments.
func (f fileSetting) inWords(words []word) fileSetting {
	f.dynamic = words[len(words)-1].dynamic
	f.remove = func() {
		for _, w := range words {
			w.remove()
		}
	}
	f.write = func(name, value string) {
		dashes, _, _ := strings.Cut(words[0].text, f.name)
		if len(words) == 1 {
			words[0].set(dashes+name+"="+value, f.dynamic && value == f.value)
			return
		}
		if words[0].set(dashes+name, false); value != f.value {
			words[1].set(value, false)
		}
	}
	return f
}

// insertFlag adds a flag to a command line. The existing flags start at words[first].
func insertFlag(words []word, first int, name, value string) {
	after := words[len(words)-1]
	if flags, last, _ := parseFlags(words[first:]); len(flags) > 0 {
		after = last[neighbour(mapped(flags, func(f fileSetting) string { return f.name }), name)]
	}
	after.append("--" + name + "=" + value)
}
