package initialcluster

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/etcdjoin/etcdjoin/internal/oversize"
)

// CheckName checks that a member name can be used in --initial-cluster, which splits at "," and
// "=". It also rejects surrounding space and control characters, because flags, environment files
// and manifests mishandle them. The error is a [*Error].
func CheckName(name string) error {
	rule := ""
	switch {
	case name == "":
		rule = "must not be empty"
	case oversize.Is(name):
		rule = oversize.Rule
	case strings.ContainsAny(name, "=,"):
		rule = `must not contain "=" or ",", which etcd's --initial-cluster splits at`
	case strings.TrimSpace(name) != name:
		rule = "must not begin or end with space"
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		rule = "must be text without control characters"
	default:
		return nil
	}
	return &Error{Field: "name", Value: name, Rule: rule}
}

// placeholder returns a name for a member that lacks a usable one. It is derived from the first
// URL, so that it is stable and recognisable, and numbered if it is taken. The prefix distinguishes
// it from a member ID.
func placeholder(e Entry, taken map[string]bool) string {
	_, rest, _ := strings.Cut(e.PeerURLs[0], "://")
	base := "unnamed-" + strings.Map(nameRune, rest)
	name := base
	for n := 2; taken[name]; n++ {
		name = base + "-" + strconv.Itoa(n)
	}
	return name
}

// nameRune keeps letters, digits and dots, and replaces other characters with a dash.
func nameRune(r rune) rune {
	if r == '.' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' {
		return r
	}
	return '-'
}
