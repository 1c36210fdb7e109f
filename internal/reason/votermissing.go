package reason

import "errors"

// ErrVoterMissing marks the error of a replacement that has removed a voter and added none. It is no
// reason of its own: the error keeps the reason of the failed join.
var ErrVoterMissing = errors.New("a voter is missing")
