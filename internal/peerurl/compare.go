package peerurl

import (
	"maps"
	"slices"
)

// Normalize is the normal form of a URL, for comparison only.
func Normalize(raw string) (string, error) {
	u, err := Parse(raw)
	if err != nil {
		return "", err
	}
	return u.String(), nil
}

// HostPort is the normal host and port of a URL.
func HostPort(raw string) (string, error) {
	u, err := Parse(raw)
	if err != nil {
		return "", err
	}
	return u.HostPort(), nil
}

// Same reports whether two URLs are one, however they are spelled. What cannot
// be read as a URL is the same as itself only. Names are not resolved.
func Same(a, b string) bool { return key(a) == key(b) }

// SameSet reports whether two lists have the same URLs, in any order and
// spelling, and however often.
func SameSet(as, bs []string) bool { return SameSetAs(as)(bs) }

// SameSetAs is SameSet for one list that is held to many.
func SameSetAs(as []string) func(bs []string) bool {
	var left map[string]bool
	return func(bs []string) bool {
		if slices.Equal(as, bs) { // as they mostly are
			return true
		}
		if left == nil {
			left = keys(as)
		}
		return maps.Equal(left, keys(bs))
	}
}

// key is a URL's normal form, or the text itself where it has none. No text is
// the normal form of another: a normal form reads as itself.
func key(raw string) string {
	if normal, err := Normalize(raw); err == nil {
		return normal
	}
	return raw
}

func keys(urls []string) map[string]bool {
	set := make(map[string]bool, len(urls))
	for _, u := range urls {
		set[key(u)] = true
	}
	return set
}

// Without returns the urls that do not occur in others, in any spelling.
func Without(urls, others []string) []string {
	drop := keys(others)
	return slices.DeleteFunc(slices.Clone(urls), func(u string) bool { return drop[key(u)] })
}

// Overlap reports whether both lists have a URL in common.
func Overlap(as, bs []string) bool { return len(Without(as, bs)) < len(as) }
