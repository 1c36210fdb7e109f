package cluster

import (
	"regexp"
	"strings"
)

const portTakenLog = "address already in use"

var takenPort = regexp.MustCompile(`:(\d{1,5}): bind: ` + portTakenLog)

// portAdvice names the settings that have the occupied port according to etcd's log, or all
// candidates if the log does not show them.
func portAdvice(output string) string {
	settings := []string{"listen-client-urls", "listen-peer-urls", "listen-metrics-urls"}
	if port := takenPort.FindStringSubmatch(output); port != nil {
		var named []string
		for _, name := range append(settings, "listen-client-http-urls") {
			if regexp.MustCompile(name + `(":\[("[^"]*",)*"|=)[^"]*:` + port[1] + `[",]`).MatchString(output) {
				named = append(named, name)
			}
		}
		if named != nil {
			settings = named
		}
	}
	return "choose a free port in " + strings.Join(settings, " or ") + "; another member may be using this one"
}
