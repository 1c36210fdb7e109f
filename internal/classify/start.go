package classify

import (
	"errors"
	"strings"
)

// NoURL is the error text of a request to a server that has yet to publish a client URL.
const NoURL = "the server has no known URL"

// UsualAtStart reports whether a request to a healthy server that is starting can end with this error text.
// It is true for an empty text.
func UsualAtStart(text string) bool {
	portClosed := Refused(errors.New(text)) && !LookupFailed(errors.New(text))
	awaitsLeader := strings.Contains(text, "leader changed") || strings.Contains(text, "no leader")
	usual := text == "" || text == NoURL || portClosed || awaitsLeader
	return usual && Advice(text) == ""
}
