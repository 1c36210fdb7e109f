//go:build unix

package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestStartFlagShortensLoginUnlessSubcommandLooksUpMember(t *testing.T) {
	for subcommand, want := range map[string]time.Duration{"join": firstLoginTimeout, "replace": 10 * time.Second, "remove": 10 * time.Second} {
		var a app
		a.host.program, a.timeout = "etcd", time.Hour
		assert.Equal(t, want, a.loginTimeout(subcommand), subcommand)
	}
}

func TestLoginLeavesPartOfShortTimeoutForNextCall(t *testing.T) {
	var a app
	a.timeout = 8 * time.Second
	assert.Equal(t, 4*time.Second, a.loginTimeout("status"))
	a.host.program = "etcd"
	assert.Equal(t, 2*time.Second, a.loginTimeout("join"))
}
