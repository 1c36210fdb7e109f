package version

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrHazard matches every [*HazardError].
var ErrHazard = errors.New("known hazard of these etcd versions")

// Severity says how a joiner should treat a hazard.
type Severity int

const (
	// Note: the library avoids or reports the problem, or the problem is rare and most
	// branches have no fix. Notes appear in member.Plan and cause no warning.
	Note Severity = iota
	// Warn: the join is safe, but a crash, an upgrade or an operator's command can trigger the bug.
	// The operator should be warned.
	Warn
	// Refuse: the join itself can lose data or quorum. It proceeds only if the caller accepts the
	// hazard by name.
	Refuse
)

// String returns "note", "warn" or "refuse".
func (s Severity) String() string {
	switch s {
	case Note:
		return "note"
	case Warn:
		return "warn"
	case Refuse:
		return "refuse"
	}
	return fmt.Sprintf("severity %d", int(s))
}

// Hazard is a known defect of some etcd releases.
type Hazard struct {
	Name     string // in kebab-case; callers use it to accept the hazard
	Severity Severity
	Servers  Range    // affected releases of the existing servers
	Joiner   Range    // affected releases of the joining server
	Together bool     // Servers and Joiner must both match; otherwise one is enough
	What     string   // the problem
	Do       string   // the remedy
	Issues   []string // URLs
	// Condition is what must also be true of the cluster or the data; empty if the
	// versions are sufficient. [Hazards] omits hazards with a condition, see [Observed].
	Condition string `json:",omitempty"`
}

// Finding is a hazard that affects the versions in a join.
type Finding struct {
	Hazard
	Found []Version // affected server versions, unique and ascending
	By    Version   // joiner's version if it is affected
}

// String formats the finding as one line.
func (f Finding) String() string {
	var affected []string
	for _, v := range f.Found {
		affected = append(affected, "server "+v.String())
	}
	if !f.By.IsZero() {
		affected = append(affected, "joiner "+f.By.String())
	}
	return fmt.Sprintf("%s (%s): %s; %s [%s]", f.Name, strings.Join(affected, ", "), f.What, f.Do, strings.Join(f.Issues, " "))
}

// Hazards returns the known problems of a join with these versions, the most severe first. Unknown
// versions are ignored: with a zero joiner, only the servers' hazards are returned.
func Hazards(servers []Version, joiner Version) []Finding {
	var found []Finding
	for _, h := range hazards {
		if f, ok := h.find(servers, joiner); ok {
			found = append(found, f)
		}
	}
	slices.SortStableFunc(found, func(a, b Finding) int { return int(b.Severity) - int(a.Severity) })
	return found
}

// AllHazards returns every known hazard, for documentation and for looking up names.
func AllHazards() []Hazard { return slices.Concat(hazards, conditional) }

func (h Hazard) find(servers []Version, joiner Version) (Finding, bool) {
	f := Finding{Hazard: h}
	for _, v := range servers {
		if h.Servers.Has(v) && !slices.Contains(f.Found, v) {
			f.Found = append(f.Found, v)
		}
	}
	slices.SortFunc(f.Found, Version.Compare)
	if h.Joiner.Has(joiner) {
		f.By = joiner
	}
	byServers, byJoiner := len(f.Found) > 0, !f.By.IsZero()
	if h.Together {
		return f, byServers && byJoiner
	}
	return f, byServers || byJoiner
}

// HazardError has the findings that forbid a join.
type HazardError struct{ Findings []Finding }

func (e *HazardError) Error() string {
	texts := make([]string, len(e.Findings))
	for i, f := range e.Findings {
		texts[i] = f.String()
	}
	return fmt.Sprintf("%v: %s", ErrHazard, strings.Join(texts, "; "))
}

// Is makes errors.Is(err, ErrHazard) true.
func (e *HazardError) Is(target error) bool { return target == ErrHazard }

// Refusal returns a [*HazardError] with the findings of severity Refuse, except those named in
// accepted. It returns nil if none remain.
func Refusal(findings []Finding, accepted []string) error {
	var refused []Finding
	for _, f := range findings {
		if f.Severity == Refuse && !slices.Contains(accepted, f.Name) {
			refused = append(refused, f)
		}
	}
	if len(refused) == 0 {
		return nil
	}
	return &HazardError{refused}
}

// CheckAccepted returns an error for an unknown hazard name. Otherwise a typo would be noticed only
// when a join is refused.
func CheckAccepted(names []string) error {
	for _, name := range names {
		if !slices.ContainsFunc(AllHazards(), func(h Hazard) bool { return h.Name == name }) {
			return fmt.Errorf("accepted hazard %q: no hazard has this name", name)
		}
	}
	return nil
}
