package reason

import (
	"cmp"
	"strings"
)

// HostError is a failed check in a MayAdd hook of package manifest. Its text names no hook,
// because the caller has not written one.
type HostError struct{ Err error }

func (e *HostError) Error() string { return "etcd cannot be started on this host: " + Problem(e.Err) }

// Unwrap returns the cause, and ErrHook as the reason if the cause has none.
func (e *HostError) Unwrap() []error { return []error{e.Err, ErrHook} }

// Advice returns the hints of all faults.
func (e *HostError) Advice() string {
	return cmp.Or(strings.Join(ownHints(e.Err), "; "), "correct the named setting or file, then repeat the call")
}
