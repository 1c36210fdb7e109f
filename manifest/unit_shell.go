package manifest

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
)

// cpuCountScript matches the one script that is read. It passes no flags and changes no setting of etcd.
var cpuCountScript = regexp.MustCompile(`^[ \t]*GOMAXPROCS=\$\(nproc\)[ \t]+(?:exec[ \t]+)?((?:/[\w.+@-]+)*/etcd)[ \t]*$`)

// etcdInScript returns the path of etcd if the command is a shell that runs cpuCountScript, and ""
// otherwise. prefix holds the special characters before the program in ExecStart=.
func (u *unitScan) etcdInScript(prefix string, program word, args []word) string {
	runsScript := slices.Contains([]string{"bash", "dash", "sh"}, path.Base(program.text)) && len(args) == 2 && args[0].text == "-c"
	// A login shell and BASH_ENV run other files first, which may set etcd's variables.
	mayRunMore := strings.ContainsAny(prefix, "@|") || u.variable("BASH_ENV").label != ""
	if !runsScript || mayRunMore {
		return ""
	}
	script := args[1].text
	if !strings.Contains(prefix, ":") {
		script = strings.ReplaceAll(script, "$$", "$")
	}
	if match := cpuCountScript.FindStringSubmatch(script); match != nil {
		return match[1]
	}
	return ""
}

// insertVariable adds a setting as an Environment= line, because a shell would not pass a flag on to etcd.
func (u *unitScan) insertVariable(flag, value string) {
	assignment := setting.Variable(flag) + "=" + strings.ReplaceAll(value, "%", "%%")
	u.options["ExecStart"][0].insertAbove("Environment=" + unitQuoted(assignment, false))
}
