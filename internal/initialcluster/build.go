package initialcluster

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/types"
)

// Build returns the initial cluster for the joining member own; others are the rest of the
// member list. Each member gets one entry with all its URLs, spelled as listed. The result is
// independent of the order of others.
//
// own always keeps its name. Another member gets a generated name if its name is a duplicate, empty
// (before its first start) or unparsable for etcd.
//
// Build returns a [*Error] for input that etcd would reject: a name of own that fails [CheckName],
// a member without peer URLs, an invalid URL, or one URL for two members.
func Build(own Entry, others []Entry) (Cluster, error) {
	if err := CheckName(own.Name); err != nil {
		return nil, err
	}
	c := make(Cluster, 0, len(others)+1)
	owned := map[string]bool{}
	for _, e := range append([]Entry{own}, others...) {
		urls, err := urlsOf(e, owned)
		if err != nil {
			return nil, err
		}
		c = append(c, Entry{Name: e.Name, PeerURLs: urls})
	}
	slices.SortFunc(c[1:], byURLs)
	nameAll(c)
	slices.SortFunc(c, func(a, b Entry) int { return cmp.Compare(a.Name, b.Name) })
	return c, nil
}

// urlsOf returns a member's sorted, unique URLs, and rejects a URL of an earlier member. Like
// etcd's own check, it compares the output of net/url.
func urlsOf(e Entry, owned map[string]bool) ([]string, error) {
	if len(e.PeerURLs) == 0 {
		return nil, &Error{Field: "peer URLs", Value: e.Name, Rule: "must not be missing: every member needs at least one"}
	}
	var urls []string
	seen := map[string]bool{}
	for _, raw := range slices.Sorted(slices.Values(e.PeerURLs)) {
		printed, err := printedByEtcd(raw)
		switch {
		case err != nil:
			return nil, err
		case owned[printed]:
			return nil, &Error{Field: "peer URLs", Value: raw, Rule: "must not belong to two members"}
		case !seen[printed]:
			seen[printed] = true
			urls = append(urls, raw)
		}
	}
	maps.Copy(owned, seen)
	return urls, nil
}

// printedByEtcd returns a URL as etcd prints it. It fails if etcd would reject the URL or parse it
// differently.
func printedByEtcd(raw string) (string, error) {
	if raw != strings.TrimSpace(raw) || strings.Contains(raw, ",") {
		return "", &Error{Field: "peer URLs", Value: raw, Rule: "must not have a comma or space around it"}
	}
	u, err := types.NewURLs([]string{raw})
	if err != nil {
		return "", &Error{Field: "peer URLs", Value: raw, Rule: "must be valid for etcd: " + err.Error()}
	}
	return u.String(), nil
}

// nameAll gives every entry a unique name. The first entry is the joiner and keeps its name.
func nameAll(c Cluster) {
	taken := map[string]bool{}
	for _, e := range c {
		taken[e.Name] = true // placeholders must differ from all original names
	}
	used := map[string]bool{c[0].Name: true}
	for i := 1; i < len(c); i++ {
		if used[c[i].Name] || CheckName(c[i].Name) != nil {
			c[i].Name = placeholder(c[i], taken)
			taken[c[i].Name] = true
		}
		used[c[i].Name] = true
	}
}

func byURLs(a, b Entry) int { return slices.Compare(a.PeerURLs, b.PeerURLs) }
