package process

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestServiceIsFoundOnlyIfItIsTheInnermostGroup(t *testing.T) {
	for groups, want := range map[string]string{
		"0::/system.slice/cloud-final.service\n":                             "cloud-final.service",
		"2:cpu:/\n1:name=systemd:/system.slice/join@a.service\n":             "join@a.service",
		"0::/user.slice/user@0.service/app.slice/terminal.scope\n":           "",
		"2:cpu:/system.slice/ssh.service\n1:name=systemd:/session-1.scope\n": "",
		"0::/\n": "",
	} {
		assert.Equal(t, want, serviceIn(groups), groups)
	}
}

func TestUnitIncludesTheGroupsBelowIt(t *testing.T) {
	for group, want := range map[string]bool{"agent.service": true, "agent.service/worker": true, "my-agent.service": false} {
		assert.Equal(t, want, hasGroup("0::/system.slice/"+group+"\n", "agent.service"), group)
	}
}

func TestEscapedGroupNameIsReadAsItsUnit(t *testing.T) {
	for group, unit := range map[string]string{"_devices.service": "devices.service", "__prepare.service": "_prepare.service"} {
		groups := "0::/system.slice/" + group + "\n"
		assert.True(t, hasGroup(groups, unit), group)
		assert.False(t, hasGroup(groups, "prepare.service"), group)
		assert.Equal(t, unit, serviceIn(groups))
	}
}

func TestProxyNoteNamesVariableForSchemeOfUnreachablePeer(t *testing.T) {
	const plain, secure = "cannot fetch cluster info", "Get https://a:2380/members\ncannot fetch cluster info"
	for _, tc := range []struct{ output, env, note string }{
		{plain, "http_proxy=p", "\netcd was started with HTTP_PROXY"},
		{secure, "HTTPS_PROXY=p", "\netcd was started with HTTPS_PROXY"},
		{secure, "HTTP_PROXY=p", ""},
		{plain, "HTTP_PROXY=p HTTP_PROXY=", ""},
		{"address already in use", "HTTP_PROXY=p", ""},
	} {
		assert.Equal(t, tc.output+tc.note, withProxyNote(tc.output, strings.Fields(tc.env)))
	}
}
