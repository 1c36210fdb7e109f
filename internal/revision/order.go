package revision

// Settled reports whether the member is applying no entry, so that its revision cannot be ahead of its index.
func (r Report) Settled() bool { return r.Known() && r.Applied == r.Committed }

// HasAll reports whether these reports prove that m has at least the revisions of other.
func HasAll(m, other Report) bool { return m.Settled() && other.Known() && missing(other, m) >= 0 }

// Exceeds reports whether m seems to have a revision that other will still lack after it has caught up.
func Exceeds(m, other Report) bool { return missing(other, m) > 0 }

// Order is the result of a [Series].
type Order int

// The revisions of one member, relative to those of another.
const (
	Unknown Order = iota
	Fewer
	Equal
	More
)

// A Series finds a difference of even one revision between two members while clients write. It needs the same result
// several times in a row, because a server can be interrupted between the reads of its revision and its index.
type Series struct {
	own, others []Report // the settled reports since the last result
	last        Order    // the last result
	repeats     int      // how many results in a row equal the last one, including it
}

// Add adds one report of each member. The zero value stands for a failed request.
func (s *Series) Add(own, other Report) {
	if own.Settled() {
		s.own = append(s.own, own)
	}
	if other.Settled() {
		s.others = append(s.others, other)
	}
	switch found := compare(s.own, s.others); found {
	case Unknown:
	case s.last:
		*s = Series{last: found, repeats: s.repeats + 1}
	default:
		*s = Series{last: found, repeats: 1}
	}
}

// Order returns the result if it has occurred at least twice in a row.
func (s *Series) Order() Order {
	if s.repeats < 2 {
		return Unknown
	}
	return s.last
}

// Complete reports whether further reports are needless. A difference gets more tests, because it can end a correct call.
func (s *Series) Complete() bool { return s.Order() == Equal || s.repeats >= 5 }

// compare needs only two reports at an equal index. Otherwise each pair gives a bound, which is exact if all entries
// in between are writes, or none is. So Equal needs an exact bound from each side.
func compare(own, others []Report) Order {
	var atLeast, atMost bool
	for _, a := range own {
		for _, b := range others {
			lacking, surplus := missing(a, b), missing(b, a)
			switch {
			case lacking > 0:
				return Fewer
			case surplus > 0:
				return More
			}
			atMost, atLeast = atMost || lacking == 0, atLeast || surplus == 0
		}
	}
	if atLeast && atMost {
		return Equal
	}
	return Unknown
}
