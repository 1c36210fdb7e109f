package manifest

import (
	"maps"
	"slices"
	"strings"
)

const environmentHeader = "# etcd's settings. Read by systemd (EnvironmentFile=).\n"

// environment returns one line per setting, sorted. etcd only warns about unknown variables, but
// exits if a setting is both a variable and a flag.
func (r *resolved) environment() []byte {
	flags := r.flags()
	lines := make([]string, 0, len(flags))
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		lines = append(lines, variable(name)+"="+envQuoted(flags[name])+"\n")
	}
	slices.Sort(lines)
	return []byte(environmentHeader + strings.Join(lines, ""))
}

// envQuoted quotes and escapes a value for systemd's EnvironmentFile= (see systemd.exec), which
// does not expand variables. Plain values stay unquoted, so that other programs can read them too.
func envQuoted(value string) string {
	if strings.Trim(value, envPlain) == "" {
		return value
	}
	return `"` + envEscape.Replace(value) + `"`
}

const envPlain = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_./:=,@%+-[]*"

var envEscape = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "`", "\\`", `$`, `\$`)
