package network_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	library "github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

// Without PeerTLS, no error of a connection shows the certificate.
func TestJoinAtBootNamesPeerCertificateOfAnotherMember(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withSpec, release: kit.NewestRelease, mutualTLS: true})
	n, other := c.voters[2], c.voters[1]
	c.avoidLeadership(n)
	n.run("cp " + other.dir + "/peer.crt " + other.dir + "/peer.key .")
	n.powerOff()
	n.startInstaller()

	dial := c.dial
	dial.PeerTLS = library.TLSFiles{}
	got := send(n.dir, request{Verb: "join", Member: n.member, Dial: dial, Within: 25 * time.Second})
	assert.Regexp(t, "peer.crt: lacks the address of https://192.0.2.3:2380.*Next: replace that file.*node-2", strings.Join(got.Warnings, "\n"))
	assert.Contains(t, got.Err, "Next: it has no contact with the leader")

	c.ca.equip(n.host)
	c.call(n, join)
	c.check()
}
