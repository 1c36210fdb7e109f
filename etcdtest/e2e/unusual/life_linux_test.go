package unusual_test

// A call is one way to call the library.
type call string

const (
	found          call = "found"
	join           call = "join"
	joinAsVoter    call = "join as a voter"
	joinAgain      call = "repeated join" // of a running voter
	boot           call = "boot"          // the Join after a power cut
	restart        call = "restart"       // with a changed setting
	replace        call = "replace"       // of a running voter on another host
	replaceInPlace call = "replace in place"
	leave          call = "leave"
)

const hostsPerSite = 5

// live runs the life of a cluster. It replaces only running voters, because a voter counts as dead only after 30 seconds.
func (s *site) live() {
	a, b, c, d, e := s.machines[0], s.machines[1], s.machines[2], s.machines[3], s.machines[4]
	s.step(found, a, adds(a))
	s.step(boot, a)
	s.write(a, 30) // outgrows the log of a row with a small snapshot-count
	s.step(join, b, adds(b))
	s.step(join, c, adds(c))
	s.step(joinAgain, c)
	s.step(restart, c)
	s.step(boot, c)
	s.step(replace, d, removes(b), adds(d))
	s.retireUnlessVoter(b)
	s.step(replaceInPlace, c, removes(c), adds(c))
	s.step(leave, c, removes(c))
	s.step(joinAsVoter, e, adds(e))
	s.requireNoLostWrite()
}

// A change is the effect of a call on the list of voters.
type change struct{ added, removed *machine }

func adds(m *machine) change    { return change{added: m} }
func removes(m *machine) change { return change{removed: m} }

// step makes a call on m, and checks that the cluster has changed in only the given ways.
func (s *site) step(c call, m *machine, changes ...change) {
	if reason, omitted := s.row.omits[c]; omitted {
		s.t.Logf("%s is omitted, because %s", c, reason)
		return
	}
	if c == boot {
		m.powerOff()
		s.powerOn(m)
	}
	if c == restart {
		m.hasNewSettings = true
	}
	r := request{Call: c, Endpoints: s.endpoints(), NewSettings: m.hasNewSettings}
	for _, change := range changes {
		if change.removed != nil {
			r.Old = s.voters[change.removed]
			delete(s.voters, change.removed)
		}
		if change.added != nil {
			s.voters[change.added] = 0
		}
	}
	s.checkResponse(c, m, m.send(r))
	s.checkVoters(r.Old)
}
