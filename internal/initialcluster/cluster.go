// Package initialcluster reads and writes the value of etcd's --initial-cluster: pairs of a
// member's name and one of its peer URLs, as in
//
//	cp-1=https://10.0.0.1:2380,cp-2=https://10.0.0.2:2380
//
// The value must list every member with all its peer URLs, and the joiner under the name it is
// started with. etcd compares the count and the URLs with the member list and exits if they differ
// (server/etcdserver/bootstrap.go, "member count is unequal", "no match found for existing
// member"). The other names are only map keys, so members with the same or an empty name are merged
// (etcd issue 5244). [Build] gives them unique names.
package initialcluster

import (
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"github.com/etcdjoin/etcdjoin/internal/oversize"
)

// Entry is a member's name with its peer URLs.
type Entry struct {
	Name     string
	PeerURLs []string
}

// Cluster is a value of --initial-cluster. Its names are unique.
type Cluster []Entry

// String returns the value in the format of --initial-cluster.
func (c Cluster) String() string {
	var pairs []string
	for _, e := range c {
		for _, u := range e.PeerURLs {
			pairs = append(pairs, e.Name+"="+u)
		}
	}
	return strings.Join(pairs, ",")
}

// NameOf returns the name of the entry that has the first of urls, or "".
func (c Cluster) NameOf(urls []string) string {
	for _, e := range c {
		if len(urls) > 0 && slices.Contains(e.PeerURLs, urls[0]) {
			return e.Name
		}
	}
	return ""
}

// Error says which rule a value breaks, and where.
type Error struct {
	Field string // "name", "peer URLs" or "initial cluster"
	Value string
	Rule  string
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s %q %s", e.Field, oversize.Cut(e.Value), oversize.Cut(e.Rule))
}

// Parse reads a value by etcd's rules (client/pkg/v3/types.NewURLsMap, the same in 3.4 to 3.7), but
// keeps the order. Empty pairs are skipped, a repeated name adds a URL, "=" ends the name, and
// types.NewURLs must accept each URL. An empty name is valid. Every error is a [*Error].
func Parse(value string) (Cluster, error) {
	var c Cluster
	at := map[string]int{} // index of each name in c
	for pair := range strings.SplitSeq(value, ",") {
		if pair == "" {
			continue
		}
		name, raw, _ := strings.Cut(pair, "=")
		raw = strings.TrimSpace(raw)
		if _, err := types.NewURLs([]string{raw}); err != nil {
			return nil, &Error{Field: "initial cluster", Value: pair, Rule: "must be a name, \"=\" and a peer URL: " + err.Error()}
		}
		i, known := at[name]
		if !known {
			i, at[name] = len(c), len(c)
			c = append(c, Entry{Name: name})
		}
		c[i].PeerURLs = append(c[i].PeerURLs, raw)
	}
	return c, nil
}
