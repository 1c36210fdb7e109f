package classify

import (
	"fmt"
	"strings"
)

// Alarmed reports whether an error text in a server's status is this alarm, and returns the ID of the
// member that has it. The ID is 0 if the text names no member.
func Alarmed(message, alarm string) (id uint64, found bool) {
	_, _ = fmt.Sscanf(message, "memberID:%d", &id) // alarms print the ID in decimal
	return id, strings.Contains(message, alarm)
}
