package etcdtest

type mode int

const (
	pass mode = iota
	cut
	refuse
	drop
	freeze
	swallow
)

// A Which limits a fault of a [Link] to some of its connections. If several are given, a connection
// must match all of them.
type Which func(*fault)

// OnlyRaft selects raft connections, which begin with a request for a path under /raft. The peer
// port still serves /version, /members and /downgrade/enabled. Two servers dial each other, and
// either connection can carry entries. So to isolate a server, cut its own link and the links of
// the others. OnlyRaft fails the test with TLS, which hides the path.
func OnlyRaft() Which { return func(f *fault) { f.raft = true } }

// OnlyFrom selects the connections that one of these servers opened. Use it to cut one direction
// between two servers. It looks up the process that owns a connection, so it fails the test for
// embedded servers and on systems other than Linux.
func OnlyFrom(servers ...*Server) Which {
	return func(f *fault) { f.bySource, f.from = true, append(f.from, servers...) }
}

// A fault is a mode with the filters that select the affected connections.
type fault struct {
	mode     mode
	raft     bool      // OnlyRaft is set
	bySource bool      // OnlyFrom is set
	from     []*Server // the servers of OnlyFrom
}

// filterProblem returns why l cannot apply the filters of f, or "".
func (f fault) filterProblem(l *Link) string {
	if f.raft && l.scheme == "https" {
		return "OnlyRaft reads the path of requests, which TLS hides"
	}
	for _, s := range f.from {
		if !canIdentifyDialler {
			return "OnlyFrom needs Linux to find the process that opened a connection"
		}
		if s.embedded() {
			return "OnlyFrom needs a server process, but " + s.Name + " is embedded: use WithVersion"
		}
	}
	return ""
}

// matchesSource reports whether c matches the OnlyFrom filter. OnlyRaft is checked later, when data
// arrives.
func (f fault) matchesSource(c *linkConn) bool {
	if !f.bySource {
		return true
	}
	for _, s := range f.from {
		if pid := s.pid(); pid != 0 && dialled(pid, c.sides[requests], c.acceptedAt) {
			return true
		}
	}
	return false
}

// modeFor returns the mode that currently applies to c. The caller holds the link's lock.
func (l *Link) modeFor(c *linkConn) mode {
	if !c.matchesFilter || l.fault.raft && !c.raft {
		return pass
	}
	return l.fault.mode
}

// mustReset reports whether c must be reset. A connection that lost bytes stays open only while
// SwallowResponses applies to it. The caller holds the lock.
func (l *Link) mustReset(c *linkConn) bool {
	switch l.modeFor(c) {
	case cut, refuse:
		return true
	case swallow:
		return false
	default:
		return c.damaged
	}
}

// holds reports whether Freeze or Drop applies to c. The caller holds the lock.
func (l *Link) holds(c *linkConn) bool {
	m := l.modeFor(c)
	return m == freeze || m == drop
}
