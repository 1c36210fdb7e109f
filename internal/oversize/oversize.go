// Package oversize limits the length of names and URLs, in the caller's input and in errors.
package oversize

import (
	"fmt"
	"strings"
)

// Max is the number of bytes that a name, a URL or a member's list of URLs may have. A host name has at most 253.
const Max = 4096

// Rule is the requirement that a longer input breaks.
const Rule = "must not be longer than 4096 bytes"

// shown is the number of bytes that Cut keeps.
const shown = 80

// Is reports whether text is longer than [Max].
func Is(text string) bool { return len(text) > Max }

// Cut returns the start and the length of a text that is longer than [Max], and any other text unchanged.
func Cut(text string) string {
	if !Is(text) {
		return text
	}
	start := text[:shown]
	if strings.Contains(text[shown:], "@") { // the start may have a password, which only that "@" identifies
		start = "xxxxx"
	}
	return fmt.Sprintf("%s... (%d bytes)", strings.ToValidUTF8(start, ""), len(text))
}
