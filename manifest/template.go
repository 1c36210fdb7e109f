package manifest

import (
	"regexp"
	"strings"
)

// templates matches the placeholders of an unrendered template.
var templates = regexp.MustCompile(`\{\{.*?\}\}|\{%.*?%\}|<%.*?%>`)

// template returns an error text if text contains a template placeholder, otherwise "".
func template(text string) string {
	if found := templates.FindString(text); found != "" {
		return "has " + found + " in it, which a template's program should have filled in: render the template first"
	}
	return ""
}

// unexpanded returns a hint for an invalid value that contains an unexpanded variable, otherwise
// "".
func unexpanded(value string) string {
	switch {
	case strings.Contains(value, "$("):
		return ": $( ) is for the kubelet to fill in, from the container's plain variables"
	case strings.Contains(value, "$"):
		return ": no shell expands the $ here"
	}
	return ""
}
