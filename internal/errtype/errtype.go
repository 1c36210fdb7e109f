// Package errtype lets a condition test the type of an error.
package errtype

import "errors"

// Has reports whether [errors.AsType] finds an E in err.
func Has[E error](err error) bool {
	_, found := errors.AsType[E](err)
	return found
}
