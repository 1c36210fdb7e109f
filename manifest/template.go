package manifest

import (
	"regexp"
	"strings"
)

// templates matches the placeholders of an unrendered template.
var templates = regexp.MustCompile(`\{\{.*?\}\}|\{%.*?%\}|<%.*?%>`)

// template returns an error text if text contains a template placeholder, otherwise "".
func template(text string) string {
	if placeholder := templates.FindString(text); placeholder != "" {
		return "contains the placeholder " + placeholder + ": render the template first"
	}
	return ""
}

// unexpanded returns a hint for an invalid value that contains an unexpanded variable, otherwise
// "".
func unexpanded(value string) string {
	switch {
	case strings.Contains(value, "$("):
		return ": only the kubelet expands $(NAME), from the container's variables"
	case strings.Contains(value, "$"):
		return ": no shell expands the $ here"
	}
	return ""
}
