//go:build unix

package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
)

func TestStartFlagShortensLoginUnlessSubcommandLooksUpMember(t *testing.T) {
	for subcommand, want := range map[string]time.Duration{"join": firstLoginTimeout, "replace": 10 * time.Second, "remove": 10 * time.Second} {
		var a app
		a.host.program = "etcd"
		a.dial = func(config etcdjoin.DialConfig) (cluster.Client, func(), error) {
			assert.Equal(t, want, config.LoginTimeout, subcommand)
			return nil, nil, nil
		}
		_, _, err := a.connect(subcommand, etcdjoin.DialConfig{Username: "root", LoginTimeout: 10 * time.Second})
		require.NoError(t, err)
	}
}
