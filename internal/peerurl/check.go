package peerurl

// Note is a warning about a valid URL of the joiner.
type Note struct {
	Own   string // the joiner's URL
	Other string // the other member's URL
	Text  string // how the two URLs relate
}

func (n Note) String() string { return "peer URL " + n.Own + ": " + n.Text + " " + n.Other }

// Check validates the joiner's URLs against those of the other members. It rejects:
//
//   - an unspecified address, because the other members dial the listed URL;
//   - a loopback address or unix socket if a member has a network address, because that
//     member could not reach the joiner;
//   - another member's host and port, in any spelling and scheme, because one server would
//     respond for both members.
//
// It returns notes for another member's host with a different port, and for a member that only its
// own machine can reach. Names are not resolved; localhost counts as 127.0.0.1 and ::1. Unparsable
// URLs, which another tool may have listed, are skipped. An error is an [*Error].
func Check(own []URL, others []string) ([]Note, error) {
	members := parseValid(others)
	var notes []Note
	for _, u := range own {
		if err := checkReach(u, members); err != nil {
			return nil, err
		}
		if err := checkTaken(u, members); err != nil {
			return nil, err
		}
		notes = append(notes, notesOn(u, members)...)
	}
	return notes, nil
}

func parseValid(raw []string) []URL {
	urls := make([]URL, 0, len(raw))
	for _, text := range raw {
		if u, err := Parse(text); err == nil {
			urls = append(urls, u)
		}
	}
	return urls
}

func checkReach(u URL, members []URL) error {
	if u.Unspecified() {
		return refuse(u.raw, RuleUnspecified, "")
	}
	if !u.Loopback() {
		return nil
	}
	for _, m := range members {
		if !m.Loopback() {
			return refuse(u.raw, RuleLoopback, "a member has the peer URL "+m.raw)
		}
	}
	return nil
}

func checkTaken(u URL, members []URL) error {
	for _, m := range members {
		if sameHost(u, m) && u.port == m.port {
			return refuse(u.raw, RuleTaken, "it is listed as "+m.raw)
		}
	}
	return nil
}

func notesOn(u URL, members []URL) []Note {
	var notes []Note
	for _, m := range members {
		switch {
		case sameHost(u, m):
			notes = append(notes, Note{u.raw, m.raw, "the same host as another member's"})
		case !u.Loopback() && m.Loopback():
			notes = append(notes, Note{u.raw, m.raw, "the joiner cannot reach a member listed as"})
		}
	}
	return notes
}

func sameHost(a, b URL) bool {
	return a.Unix() == b.Unix() && (a.host == b.host || a.isLocalhost(b) || b.isLocalhost(a))
}

// isLocalhost reports whether u is localhost and b is one of its addresses.
func (u URL) isLocalhost(b URL) bool {
	return u.host == "localhost" && (b.host == "127.0.0.1" || b.host == "::1")
}
