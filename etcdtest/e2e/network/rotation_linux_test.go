package network_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// restartWithTLS makes etcd read its CA file again.
func (h *host) restartWithTLS() {
	h.t.Helper()
	h.run("kill $(pidof etcd); while pidof -q etcd; do sleep 0.1; done")
	h.run(h.commandWithTLS(join))
}

// etcd reads its certificate at each handshake, but its CA file only at its start.
func TestCommandKeepsVoterUntilRemainingVotersHaveReadNewCA(t *testing.T) {
	t.Parallel()
	hosts, old, joined := hostsWithTLS(t, 3, 3)
	next, h := newAuthority(t, "next"), hosts[2]
	for _, each := range hosts {
		each.writeFile("ca.crt", old.pem()+next.pem())
	}
	next.issue(h, "peer", nil)
	replace := h.commandWithTLS(replaceInPlace(t, joined))

	hosts[0].restartWithTLS()
	out := h.fail(replace)
	assert.Contains(t, out, "trust each other's peer CA")
	assert.Regexp(t, "node-2.* rejects that certificate.*Cluster not changed", out)

	hosts[1].restartWithTLS()
	h.run(replace)
}

func TestCommandKeepsVoterUntilNewServerTrustsCAOfClientCertificate(t *testing.T) {
	t.Parallel()
	hosts, ca, joined := hostsWithTLS(t, 3, 3)
	h := hosts[2]
	replace := strings.Replace(h.commandWithTLS(replaceInPlace(t, joined)), "--trusted-ca-file=$PWD/ca.crt", "--trusted-ca-file=$PWD/clients.crt", 1)
	next := newAuthority(t, "next")

	h.writeFile("clients.crt", next.pem())
	assert.Regexp(t, "clients.crt, which lacks the CA of your certificate client.crt.*Cluster not changed", h.fail(replace))

	h.writeFile("clients.crt", next.pem()+ca.pem())
	h.run(replace)
}
