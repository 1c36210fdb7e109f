package network_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func withoutPeerFlags(command string) string { return strings.Replace(command, peerFlags, "", 1) }

// A renewed certificate can lack clientAuth. The running voter keeps its connections, but a new server cannot dial.
func TestReplaceInPlaceKeepsVoterIfNewServerWouldFailWithItsCertificates(t *testing.T) {
	t.Parallel()
	hosts, ca, joined := hostsWithTLS(t, 3, 3)
	h := hosts[2]
	replace := withoutPeerFlags(h.commandWithTLS(replaceInPlace(t, joined)))
	ca.issue(h, "peer", onlyServerAuth)
	assert.Regexp(t, "client ?(usage|Auth)|key usage", h.fail(replace))
	status, _ := hosts[0].try(etcdjoinWithTLS + "status")
	assert.Contains(t, status, "voters: 3,", "the cluster has lost a voter")

	ca.issue(h, "peer", nil)
	newAuthority(t, "other").issue(h, "server", nil) // etcd reads the file at each handshake
	assert.Regexp(t, "would present .*server.crt.*Cluster not changed", h.fail(h.commandWithTLS(replaceInPlace(t, joined))))
	assert.Regexp(t, "would present .*server.crt.*Cluster not changed", h.fail(replace))

	ca.issue(h, "server", nil)
	h.run(replace)
}
