package clustertest

import (
	"net"
	"net/url"
	"slices"
	"strings"
)

// normaliseURLs normalises and sorts the peer URLs of an add, like etcd's types.NewURLs. It returns
// nil if one of them is invalid.
func normaliseURLs(raw []string) []string {
	var urls []string
	for _, r := range raw {
		u, err := url.Parse(strings.TrimSpace(r))
		if err != nil || !acceptable(u) {
			return nil
		}
		urls = append(urls, u.String())
	}
	slices.Sort(urls)
	return urls
}

func acceptable(u *url.URL) bool {
	switch u.Scheme {
	case "http", "https":
		_, _, err := net.SplitHostPort(u.Host)
		return err == nil && u.Path == ""
	case "unix", "unixs":
		return true
	}
	return false
}
