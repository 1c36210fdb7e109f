package peerurl

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/oversize"
)

// Rule is a requirement for peer URLs. Its text continues a sentence that begins with "peer URL".
type Rule string

// The rules, those of [Parse] first, then [ParseList]'s and [Check]'s.
const (
	RuleEmpty       Rule = "must not be empty"
	RuleLength      Rule = oversize.Rule
	RuleSpace       Rule = "must not have space around it"
	RuleComma       Rule = "must not contain a comma, which separates URLs in etcd's flags"
	RuleSyntax      Rule = "must be a URL"
	RuleScheme      Rule = "scheme must be http, https, unix or unixs"
	RuleUser        Rule = "must not name a user"
	RuleHost        Rule = "host must be a name or an address"
	RulePort        Rule = "port must be given"
	RulePath        Rule = "must not have a path"
	RuleQuery       Rule = "must not have a query"
	RuleFragment    Rule = "must not have a fragment"
	RuleTwice       Rule = "must not be listed twice"
	RuleUnspecified Rule = "host must be a specific address, because the other members connect to it"
	RuleTaken       Rule = "must not be another member's host and port"
	RuleLoopback    Rule = "must be reachable by members on other machines"
)

// Error says which rule a peer URL breaks.
type Error struct {
	URL    string // without a user's name and password
	Rule   Rule
	Detail string // optional
}

func (e *Error) Error() string {
	text := fmt.Sprintf("peer URL %q %s", e.URL, e.Rule)
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	return text
}

// refuse returns an error with the redacted URL. It drops detail if that could quote a password.
func refuse(raw string, rule Rule, detail string) *Error {
	if strings.Contains(raw, "@") {
		detail = ""
	}
	return &Error{URL: Redact(oversize.Cut(raw)), Rule: rule, Detail: detail}
}

// syntaxError returns net/url's error without the URL, which may hold a password.
func syntaxError(raw string, err error) *Error {
	if inner, ok := errors.AsType[*url.Error](err); ok {
		err = inner.Err
	}
	if _, host, _ := strings.Cut(raw, "//"); strings.Count(host, ":") > 1 && !strings.Contains(host, "[") {
		return refuse(raw, RuleHost, "an IPv6 address needs brackets")
	}
	if !strings.Contains(raw, "://") {
		return refuse(raw, RuleSyntax, "begin it with http:// or https://")
	}
	return refuse(raw, RuleSyntax, err.Error())
}

// Redact hides passwords and tokens: the text before "@" and after "?" or "#". It also works on
// invalid URLs.
func Redact(raw string) string {
	if at := strings.LastIndexByte(raw, '@'); at >= 0 {
		start := 0
		if i := strings.Index(raw[:at], "//"); i >= 0 {
			start = i + len("//")
		}
		raw = raw[:start] + "xxxxx" + raw[at:]
	}
	if i := strings.IndexAny(raw, "?#"); i >= 0 {
		raw = raw[:i+1] + "xxxxx"
	}
	return raw
}
