package reason

import "errors"

// Final marks err as needing an operator, although other causes of its reason are temporary.
func Final(err error) error { return &within{err, []error{err, errFinal}} }

var errFinal = errors.New("a retry cannot succeed")

// IsFinal reports whether err is marked by [Final], also after JSON decoding.
func IsFinal(err error) bool { return errors.Is(err, errFinal) }
