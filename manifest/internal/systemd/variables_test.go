package systemd

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestVariableThatSystemdSetsIsExpandedOrDynamic(t *testing.T) {
	host := map[string]string{
		"/etc/passwd":                       "etcd:x:110:110::/srv/etcd/:/bin/false\nhomeless:x:111:111::/:/bin/false\n",
		"/etc/systemd/system.conf":          "[Manager]\nDefaultEnvironment=DISK=/no 'KEPT=/kept'\n",
		"/run/systemd/system.conf.d/a.conf": "[Manager]\nDefaultEnvironment=DISK=/disk\n",
	}
	for _, tc := range []struct{ options, variable, want string }{ // want is "" for a dynamic value
		{"StateDirectory=%N/", "STATE_DIRECTORY", "/var/lib/etcd/d"},
		{"StateDirectory=no\nStateDirectory=\nStateDirectory=a:link", "STATE_DIRECTORY", "/var/lib/a/d"},
		{"StateDirectory=a\nEnvironment=STATE_DIRECTORY=/own", "STATE_DIRECTORY", "/own/d"},
		{"StateDirectory=a\nUnsetEnvironment=STATE_DIRECTORY", "STATE_DIRECTORY", "/d"},
		{"StateDirectory=a b", "STATE_DIRECTORY", ""},
		{"StateDirectory=%b", "STATE_DIRECTORY", ""},
		{"RuntimeDirectory=a", "RUNTIME_DIRECTORY", "/run/a/d"},
		{"CacheDirectory=a", "CACHE_DIRECTORY", "/var/cache/a/d"},
		{"LogsDirectory=a", "LOGS_DIRECTORY", "/var/log/a/d"},
		{"ConfigurationDirectory=a", "CONFIGURATION_DIRECTORY", "/etc/a/d"},
		{"LoadCredential=a:/a", "CREDENTIALS_DIRECTORY", "/run/credentials/etcd.service/d"},
		{"User=etcd", "HOME", "/srv/etcd/d"},
		{"User=110", "USER", "etcd/d"},
		{"User=root", "HOME", "/root/d"},
		{"", "HOME", "/d"},
		{"User=homeless", "HOME", ""},
		{"User=from-ldap", "HOME", ""},
		{"DynamicUser=yes", "LOGNAME", ""},
		{"", "INVOCATION_ID", ""},
		{"", "DISK", "/disk/d"},
		{"PassEnvironment=KEPT", "KEPT", "/kept/d"},
		{"PassEnvironment=OTHER", "OTHER", ""},
		{`ExecStartPre=/bin/sh -c "systemctl set-environment DISK=$(cat /a)"`, "DISK", ""},
	} {
		s := serviceWith(t, tc.options+"\nExecStart=/etcd ${"+tc.variable+"}/d", host)
		arg := argumentsOf(s)[0]
		require.NoError(t, s.Err())
		assert.Equal(t, tc.want == "", arg.Dynamic, tc)
		if !arg.Dynamic {
			assert.Equal(t, tc.want, arg.Text, tc)
		}
	}
}
