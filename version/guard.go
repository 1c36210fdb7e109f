package version

import (
	"errors"
	"fmt"
	"strings"
)

// ErrLearnerUnsupported matches every [*UnsupportedError]. Its text is from KEP-3614.
var ErrLearnerUnsupported = errors.New("etcd learner mode is not supported by this etcd version")

// ErrNoVersion reports that the versions of all servers are unknown.
var ErrNoVersion = errors.New("no etcd server reported its version")

// Server is a member with the version that it reported.
type Server struct {
	Member   uint64 // the member ID
	Name     string // empty while the member has not been started
	Endpoint string // the URL that was queried
	Version  string // the reported version; empty if the server did not respond
}

func (s Server) String() string {
	text := fmt.Sprintf("member %x", s.Member)
	if s.Name != "" {
		text += fmt.Sprintf(" (%s)", s.Name)
	}
	if s.Endpoint != "" {
		text += " at " + s.Endpoint
	}
	return text
}

// Seen holds the members' versions from one read of the cluster.
type Seen struct {
	Answered []Server
	Silent   []Server // the servers that did not respond
}

// Passed is the result of a successful [Guard].
type Passed struct {
	Versions []Version // the versions of Seen.Answered, in the same order
	Lowest   Version   // the lowest of Versions
	// Unknown lists the servers that did not respond. The caller should warn about each, because a
	// server that is too old would treat a learner as a voter.
	Unknown []Server
}

// UnsupportedError names the servers that do not support learners.
type UnsupportedError struct{ Servers []Server }

func (e *UnsupportedError) Error() string {
	runs := make([]string, len(e.Servers))
	for i, s := range e.Servers {
		runs[i] = fmt.Sprintf("%s runs %s", s, s.Version)
	}
	return fmt.Sprintf("%v: %s; learners need 3.4.0 or later", ErrLearnerUnsupported, strings.Join(runs, ", "))
}

// Is makes errors.Is(err, ErrLearnerUnsupported) true.
func (e *UnsupportedError) Is(target error) bool { return target == ErrLearnerUnsupported }

// Guard checks that at least one server responded and that all responding servers support learners.
// It returns an [*UnsupportedError] for servers before 3.4.0, a [*ParseError] for an invalid
// version, and [ErrNoVersion] if no server responded.
//
// Call it before the first write. etcd 3.3 ignores the request's learner field and adds a voter
// (measured on 3.3.27: a one-member cluster immediately loses its quorum). Any 3.3 member panics
// when the change reaches it, so one such member fails the check. Pre-releases of 3.4.0 fail too:
// they were never supported, and a wrong guess would cost the quorum.
func Guard(seen Seen) (Passed, error) {
	passed := Passed{Unknown: seen.Silent}
	var old []Server
	var unreadable error
	for _, s := range seen.Answered {
		v, err := Parse(s.Version)
		switch {
		case err != nil && unreadable == nil:
			unreadable = fmt.Errorf("%s: %w", s, err)
		case err == nil && !v.Can(Learners):
			old = append(old, s)
		}
		passed.Versions = append(passed.Versions, v)
	}
	switch {
	case len(old) > 0:
		return Passed{}, &UnsupportedError{old}
	case unreadable != nil:
		return Passed{}, unreadable
	case len(passed.Versions) == 0:
		return Passed{}, noVersionError(seen.Silent)
	}
	passed.Lowest = Lowest(passed.Versions...)
	return passed, nil
}

func noVersionError(unresponsive []Server) error {
	if len(unresponsive) == 0 {
		return fmt.Errorf("%w: the list of servers is empty", ErrNoVersion)
	}
	names := make([]string, len(unresponsive))
	for i, s := range unresponsive {
		names[i] = s.String()
	}
	return fmt.Errorf("%w: no response from %s", ErrNoVersion, strings.Join(names, ", "))
}
