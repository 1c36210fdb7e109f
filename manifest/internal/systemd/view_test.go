package systemd

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// mountedData lists units with the argument /var/lib/etcd, unless they set D. want is "" for an unknown path.
var mountedData = []struct{ options, want string }{
	{"ProtectSystem=strict\nProtectHome=yes\nPrivateTmp=yes\nBindReadOnlyPaths=%d/a /a:/var/lib/etcd2", "/var/lib/etcd"},
	{"BindPaths=/disk:/var/lib/etcd", "/disk"},
	{"BindPaths=/a /disk/%N/:%S/:rbind", "/disk/etcd/etcd"},
	{`BindPaths="/a b:c":/var/lib/etcd /outer:/var`, "/a b:c"},
	{"BindPaths=/disk:/var/lib/etcd\nBindReadOnlyPaths=", "/var/lib/etcd"},
	{"BindPaths=-/disk:/var/lib/etcd", "/disk"},
	{"BindPaths=-/missing:/var/lib/etcd", "/var/lib/etcd"},
	{"BindPaths=-/missing:/var/lib/etcd\nExecStartPre=+/bin/mkdir /missing", ""},
	{"BindPaths=/disk:/link", "/disk/etcd"},
	{"BindPaths=/disk:/var/lib\nEnvironment=D=/link/etcd", "/disk/etcd"},
	{"BindPaths=/disk:/var/lib/etcd\nWorkingDirectory=/var/lib/etcd\nEnvironment=D=data", "/disk/data"},
	{"BindPaths=/disk:/var/lib/etcd\nStateDirectory=etcd", "/disk"},
	{"BindPaths=/disk:/var/lib\nStateDirectory=etcd", "/var/lib/etcd"},
	{"BindPaths=/a:/var/lib/etcd /b:/var/lib/etcd", ""},
	{"BindPaths=/disk/%b:/var/lib/etcd", ""},
	{"BindPaths=/disk:/var/lib/%b", ""},
	{"BindPaths=/disk:/var/lib/%u /disk:%t/%b\nTemporaryFileSystem=%T %V %h %d %S/%o %Y", "/var/lib/etcd"},
	{"TemporaryFileSystem=%T\nEnvironment=D=/tmp/etcd", ""},
	{"TemporaryFileSystem=/var\nBindPaths=%S/%P", "/var/lib/etcd"},
	{"TemporaryFileSystem=/var\nBindPaths=-/var/lib/etcd", ""},
	{"TemporaryFileSystem=/var:ro\nBindPaths=-/var/lib/etcd", "/var/lib/etcd"},
	{"TemporaryFileSystem=/var\nBindPaths=-/var/lib/etcd\nExecStartPre=+/prepare", "/var/lib/etcd"},
	{"TemporaryFileSystem=/var/lib/etcd\nStateDirectory=etcd", "/var/lib/etcd"},
	{"TemporaryFileSystem=/var\nReadWritePaths=/var", "/var/lib/etcd"},
	{"TemporaryFileSystem=/var\nReadWritePaths=-/var/lib/etcd", ""},
	{"BindPaths=-/missing:/var/lib/etcd\nExecStartPre=+/bin/mkdir /other", "/var/lib/etcd"},
	{"BindPaths=-/missing:/var/lib/etcd\nExecStartPre=+/prepare", ""},
	{"BindPaths=-/missing:/used\nExecStartPre=+/prepare\nEnvironment=D=/used", "/used"},
	{"BindPaths=/link/etcd /var/lib/etcd", "/var/lib/etcd"},
	{"MountImages=-/missing.raw:/var/lib/etcd", "/var/lib/etcd"},
	{"PrivateTmp=yes\nExecStart=\nExecStart=+/etcd /tmp/etcd", "/tmp/etcd"},
	{"PrivateTmp=yes # invalid\nEnvironment=D=/tmp/etcd", "/tmp/etcd"},
	{"DynamicUser=yes\nStateDirectory=a\nTemporaryFileSystem=/var:ro\nEnvironment=D=/var/lib/private/a", "/var/lib/private/a"},
	{"DynamicUser=yes\nStateDirectory=etcd\nBindPaths=/disk:/var/lib/private/etcd", "/disk"},
	{"DynamicUser=yes\nStateDirectory=linked\nBindPaths=/disk:/var/lib/private/linked\nEnvironment=D=/var/lib/linked", "/disk"},
	{"DynamicUser=yes\nStateDirectory=etcd\nBindPaths=/var/lib/private/etcd /var/lib/etcd", "/var/lib/etcd"},
	{"DynamicUser=yes\nStateDirectory=etcd\nBindPaths=/disk:/var/lib/etcd", ""},
	{"BindPaths=/disk:/var/lib/etcd\nExecStart=\nExecStart=+/etcd ${D}", ""},
	{"BindPaths=" + strings.Repeat("/a ", 16<<10), ""},
	{"RootDirectory=/", "/var/lib/etcd"},
	{"RootDirectory=/jail", "/jail/var/lib/etcd"},
	{"RootDirectory=/jail\nEnvironment=D=/link/etcd", "/jail/inner/etcd"},
	{"RootDirectory=/jail\nBindPaths=/var/lib/etcd", "/var/lib/etcd"},
	{"RootDirectory=/jail\nRootEphemeral=yes", ""},
	{"RootImage=/a.raw", ""},
	{"RootImage=/a.raw\nStateDirectory=etcd", "/var/lib/etcd"},
	{"MountImages=/a.raw:/var/lib/etcd", ""},
	{"TemporaryFileSystem=/var:ro", ""},
	{"TemporaryFileSystem=/var:ro\nBindPaths=/var/lib/etcd", "/var/lib/etcd"},
	{"PrivateTmp=True\nEnvironment=D=/var/tmp/etcd", ""},
	{"PrivateTmp=Off\nEnvironment=D=/var/tmp/etcd", "/var/tmp/etcd"},
	{"DynamicUser=yes\nEnvironment=D=/tmp/etcd", ""},
	{"DynamicUser=yes\nStateDirectory=etcd", "/var/lib/etcd"},
	{"DynamicUser=yes\nStateDirectory=linked\nEnvironment=D=/var/lib/linked", "/var/lib/linked"},
	{"DynamicUser=yes\nStateDirectory=unlinked\nEnvironment=D=/var/lib/unlinked", "/var/lib/private/unlinked"},
}

// argumentOnHost returns the host's path for the last argument of a unit; "" if it is unknown.
func argumentOnHost(options string) (string, error) {
	root := noLinkLoops{hostWith(map[string]string{
		unitPath:  "[Service]\nEnvironment=D=/var/lib/etcd\nExecStart=/etcd ${D}\n" + options,
		"/disk/a": "a", "/var/lib/private/unlinked/a": "a", "/used/member/a": "a", "/etc/os-release": "ID=debian\n",
		"/link": "-> /var/lib", "/jail/link": "-> /inner", "/var/lib/linked": "-> private/linked",
	})}
	s, err := loadFile(root, unitPath)
	if err != nil {
		return "", err
	}
	args := argumentsOf(s)
	if len(args) == 0 {
		return "", errors.New("the command has no argument")
	}
	dir, err := s.Absolute(args[len(args)-1].Text)
	if err != nil {
		return "", err
	}
	onHost, _ := s.View("member").OnHost(dir)
	return onHost, s.Err()
}

func TestPathOfServiceFollowsItsMountsOrIsUnknown(t *testing.T) {
	for _, tc := range mountedData {
		dir, err := argumentOnHost(tc.options)
		require.NoError(t, err, tc.options)
		assert.Equal(t, tc.want, dir, tc.options)
	}
}

func FuzzUnitMounts(f *testing.F) {
	for _, tc := range mountedData {
		f.Add(tc.options[:min(len(tc.options), 200)])
	}
	f.Fuzz(func(t *testing.T, options string) {
		if dir, err := argumentOnHost(options); err == nil {
			require.Regexp(t, "^(/|$)", dir)
		}
	})
}
