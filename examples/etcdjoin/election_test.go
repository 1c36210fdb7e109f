//go:build unix

package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/examples/etcdjoin/internal/exitcode"
)

func TestRemoveOfRunningVoterDuringElectionIsRefused(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.Kill(1)
		f.expect(exitcode.Retry, "remove --yes m2")
		assert.Empty(t, f.Writes())
	})
}
