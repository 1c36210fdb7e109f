package cluster

import "strings"

// maxExcerpt is the number of bytes that an error quotes from a response. etcd's own texts are shorter,
// but another server at a member's URL can send megabytes, which would become an event and a log line.
const maxExcerpt = 512

// excerpt returns the start of a text from a server.
func excerpt(text string) string {
	if len(text) <= maxExcerpt {
		return text
	}
	return strings.ToValidUTF8(text[:maxExcerpt], "") + "..."
}

// unready returns the error for an unexpected response.
func unready(status int, body string) error { return &Unready{Status: status, Text: excerpt(body)} }
