package peerurl

import "slices"

// Normalize returns the normal form (canonical spelling) of a URL, for comparison only.
func Normalize(raw string) (string, error) {
	u, err := Parse(raw)
	if err != nil {
		return "", err
	}
	return u.String(), nil
}

// HostPort returns the normalized host and port of a URL.
func HostPort(raw string) (string, error) {
	u, err := Parse(raw)
	if err != nil {
		return "", err
	}
	return u.HostPort(), nil
}

// Same reports whether two URLs have the same normal form. Invalid URLs are compared as strings.
// Names are not resolved.
func Same(a, b string) bool { return key(a) == key(b) }

// SameSet reports whether two lists have the same URLs, ignoring order, spelling and duplicates.
func SameSet(as, bs []string) bool { return SameSetAs(as)(bs) }

// SameSetAs returns a function that compares a list with the given list, like SameSet.
func SameSetAs(as []string) func(bs []string) bool {
	var left []string
	return func(bs []string) bool {
		if slices.Equal(as, bs) { // the common case
			return true
		}
		if left == nil {
			left = keys(as)
		}
		return slices.Equal(left, keys(bs))
	}
}

// key returns a URL's normal form, or raw if it is invalid. The two cannot collide, because every
// normal form is a valid URL.
func key(raw string) string {
	if normal, err := Normalize(raw); err == nil {
		return normal
	}
	return raw
}

// keys returns the keys of urls, sorted and without duplicates.
func keys(urls []string) []string {
	set := make([]string, len(urls))
	for i, u := range urls {
		set[i] = key(u)
	}
	slices.Sort(set)
	return slices.Compact(set)
}

// Without returns the urls that do not occur in others, in any spelling.
func Without(urls, others []string) []string {
	drop := keys(others)
	return slices.DeleteFunc(slices.Clone(urls), func(u string) bool { return slices.Contains(drop, key(u)) })
}

// Overlap reports whether both lists have a URL in common.
func Overlap(as, bs []string) bool { return len(Without(as, bs)) < len(as) }

// ShareHost reports whether a URL in as has the host of a URL in bs.
func ShareHost(as, bs []string) bool {
	return slices.ContainsFunc(parseValid(as), func(a URL) bool { return a.HostIn(bs) })
}

// HostIn reports whether one of urls has the host of u.
func (u URL) HostIn(urls []string) bool {
	return slices.ContainsFunc(parseValid(urls), func(other URL) bool { return sameHost(u, other) })
}

// PortIn reports whether one of urls has the port of u. All unix sockets count as one port.
func (u URL) PortIn(urls []string) bool {
	return slices.ContainsFunc(parseValid(urls), func(other URL) bool { return u.Unix() == other.Unix() && u.port == other.port })
}
