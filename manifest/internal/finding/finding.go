// Package finding is the result of a check of the host. A finding is an error, and nil if the check has passed.
// It says how certain the fault is. The table of checks in package manifest decides whether that refuses a call.
package finding

import (
	"errors"
	"fmt"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// A Kind says how certain a fault is.
type Kind int

// The kinds of finding. An unmarked error is Certain.
const (
	Certain    Kind = iota
	InSettings      // certain, but it matters before the start only if the call gives up a running voter
	Repairable      // like InSettings, unless the caller's wrapper of a hook corrects the host
	Doubtful        // possible or harmless, so it is only a warning
)

type marked struct {
	error
	kind Kind
}

func (m marked) Unwrap() error { return m.error }

type list []error

func (l list) Error() string   { return errors.Join(l...).Error() }
func (l list) Unwrap() []error { return l }

// As returns the findings in err with that kind; nil if there are none.
func As(kind Kind, err error) error {
	return Map(err, func(fault error, _ Kind) error { return marked{fault, kind} })
}

// Doubt returns err as a Doubtful finding; nil if err is nil.
func Doubt(err error) error { return As(Doubtful, err) }

// Doubtf is [Doubt] with the arguments of [fmt.Errorf].
func Doubtf(format string, args ...any) error { return Doubt(fmt.Errorf(format, args...)) }

// Advise is [Doubt] for a problem with its own hint.
func Advise(problem error, hint string) error { return Doubt(reason.Advise(problem, hint)) }

// CertainIf returns err as a Certain finding if the condition holds, and otherwise as a Doubtful one.
func CertainIf(condition bool, err error) error {
	if condition {
		return err
	}
	return Doubt(err)
}

// All combines findings, and keeps the kind of each. It returns nil if all are nil.
func All(findings ...error) error {
	var all list
	for _, f := range findings {
		if f != nil {
			all = append(all, f)
		}
	}
	if all == nil {
		return nil
	}
	return all
}

// Map calls f for each finding in err, and combines the results.
func Map(err error, f func(fault error, kind Kind) error) error {
	switch found := err.(type) { //nolint:errorlint // a wrapped mark would have no effect
	case nil:
		return nil
	case list:
		var results []error
		for _, inner := range found {
			results = append(results, Map(inner, f))
		}
		return All(results...)
	case marked:
		return f(found.error, found.kind)
	}
	return f(err, Certain)
}

// Faults returns the Certain findings in err.
func Faults(err error) (certain []error) {
	_ = Map(err, func(fault error, kind Kind) error {
		if kind == Certain {
			certain = append(certain, fault)
		}
		return nil
	})
	return certain
}
