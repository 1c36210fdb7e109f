package systemd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCommandFollowsSyntaxOfSystemd(t *testing.T) {
	for name, tc := range map[string]struct{ options, want string }{
		"continuation lines with a comment": {"ExecStart=/usr/bin/etcd \\\n  --data-dir=/d \\\n# not now\n  --name=cp-1", "--data-dir=/d|--name=cp-1"},
		"after a comment with a backslash":  {"# a path\\\nExecStart=/usr/bin/etcd --name=cp-1", "--name=cp-1"},
		"quotes":                            {`ExecStart=/usr/bin/etcd "--data-dir=/d" '--name=cp-1'`, "--data-dir=/d|--name=cp-1"},
		"a quoted part":                     {`ExecStart=/usr/bin/etcd --name="cp-1"`, "--name=cp-1"},
		"hex escape":                        {`ExecStart=/usr/bin/etcd --name=cp\x2d1`, "--name=cp-1"},
		"octal escape":                      {`ExecStart=/usr/bin/etcd --name=cp\0551`, "--name=cp-1"},
		"a percent sign":                    {`ExecStart=/usr/bin/etcd --name=a%%b`, "--name=a%b"},
		"a variable in braces":              {"Environment=N=1\nExecStart=/usr/bin/etcd --name=cp-${N}", "--name=cp-1"},
		"a variable that is not set":        {"ExecStart=/usr/bin/etcd $OPTS --name=cp-1", "--name=cp-1"},
		"colon prefix disables expansion":   {"ExecStart=:/usr/bin/etcd --name=${N}", "--name=${N}"},
		"escaped dollar sign":               {"ExecStart=/usr/bin/etcd --name=a$$b", "--name=a$b"},
		"prefixes":                          {"ExecStart=-+/usr/bin/etcd --name=cp-1", "--name=cp-1"},
		"process name set with @":           {"ExecStart=@/usr/bin/etcd etcd-server --name=cp-1", "--name=cp-1"},
		"missing optional file":             {"EnvironmentFile=-/e\nExecStart=/usr/bin/etcd --name=cp-1", "--name=cp-1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := serviceWith(t, tc.options, nil)
			var args []string
			for _, arg := range argumentsOf(s) {
				args = append(args, arg.Text)
			}
			require.NoError(t, s.Err())
			assert.Equal(t, "/usr/bin/etcd", s.Command.Program.Text)
			assert.Equal(t, strings.Split(tc.want, "|"), args)
		})
	}
}
