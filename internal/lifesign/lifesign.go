// Package lifesign names the signs of life that end a member's silence. cluster.Silence stores a sign as
// text, and this package converts in both directions.
package lifesign

import "strings"

// Kind is the source of a sign of life. Its values are stored in member.Memory.
type Kind string

// The kinds.
const (
	None Kind = ""
	// PeerPort is a response at the member's peer URL, without known traffic to the leader. A server in a
	// crash loop gives this sign too.
	PeerPort Kind = "a server responds on its peer port"
	// Running is every other sign, such as traffic to the leader. It includes all signs that earlier versions
	// stored, because those did not record the traffic if the peer port responded.
	Running Kind = "it responds"
)

// Text returns the sign with its details.
func (k Kind) Text(details string) string { return string(k) + ": " + details }

// Of returns the kind of a stored sign.
func Of(text string) Kind {
	switch kind, _, _ := strings.Cut(text, ": "); Kind(kind) {
	case None, PeerPort:
		return Kind(kind)
	}
	return Running
}
