package network_test

import (
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// This file has the procedures of docs/procedures/changes.md that other procedures contain.

// updatePeerURL takes steps 1 to 4 of "Change a peer URL", except for the certificate. listen has the IP address of peerURL.
func (c *liveCluster) updatePeerURL(n *liveNode, peerURL, listen string) {
	c.t.Helper()
	n.member.Client = n.clientURLs() // the default of a Spec would follow the peer URL
	c.avoidLeadership(n)
	c.etcdctl(c.dial.Endpoints, "member update "+n.id+" --peer-urls="+peerURL)
	n.member.Peer, n.member.ListenPeer = []string{peerURL}, []string{listen}
	if c.tool == withSpec && listen == peerURL {
		n.member.ListenPeer = nil
	}
}

// changePeerURLs follows "Change a peer URL" on one host at a time. urls has one URL for each voter.
func (c *liveCluster) changePeerURLs(urls []string) {
	c.t.Helper()
	for i, n := range c.voters {
		c.updatePeerURL(n, urls[i], urls[i])
		c.restart(n)
	}
}

// addTLSToPeerPorts follows the section of that name.
func (c *liveCluster) addTLSToPeerPorts() {
	c.t.Helper()
	c.dial.PeerTLS = callerFiles("peer")
	for _, n := range c.voters {
		n.member.PeerTLS = n.serverFiles("peer")
		c.restart(n)
	}
	c.changePeerURLs(c.voterURLs("https://%s:2380"))
}

// addClientURLs takes steps 1 and 4 of "Change the client URLs". format gives each voter's new URL, and that of localhost.
func (c *liveCluster) addClientURLs(format string) {
	c.t.Helper()
	for _, n := range c.voters {
		m := &n.member
		m.Client = slices.Concat(m.Client, urlsAt(format, n.ip))
		if c.tool == withCommand {
			m.ListenClient = slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.ListenClient, listenURLs(format, n)))))
		}
		c.restart(n)
	}
}

// removeOldClientURLs takes steps 5 to 7 of "Change the client URLs".
func (c *liveCluster) removeOldClientURLs(format string) {
	c.t.Helper()
	c.useEndpoints(c.voterURLs(format))
	for _, n := range c.voters {
		n.member.Client = urlsAt(format, n.ip)
		if c.tool == withCommand {
			n.member.ListenClient = listenURLs(format, n)
		}
		c.restart(n)
	}
}

// forceRestart takes steps 3 to 6 of "Force a change of the ports", and returns the warnings.
func (c *liveCluster) forceRestart(n *liveNode, change func(*liveNode)) string {
	c.t.Helper()
	c.avoidLeadership(n)
	require.Contains(c.t, c.app.run(c.etcdjoin()+"status"), healthy)
	n.signal("TERM")
	change(n)
	warnings := c.call(n, "restart")
	c.app.awaitWrite()
	return strings.Join(warnings, "\n")
}

// turnOnPasswords takes steps 1 to 4 of the section of that name.
func (c *liveCluster) turnOnPasswords() {
	c.t.Helper()
	for _, args := range []string{
		"user add root:" + rootPassword, "user grant-role root root",
		"user add app:other", "role add app", "role grant-permission app readwrite " + keyPrefix + " --prefix", "user grant-role app app",
	} {
		c.etcdctl(c.dial.Endpoints, args)
	}
	if c.app.Dial.ClientTLS.CertFile != "" {
		c.etcdctl(c.dial.Endpoints, "user add --no-password "+c.app.name)
		c.etcdctl(c.dial.Endpoints, "user grant-role "+c.app.name+" app")
	}
	c.app.Dial.Username, c.app.Dial.Password = "app", "other"
	c.app.reconnect()

	c.dial.Username, c.dial.Password = "root", rootPassword
	for _, h := range c.hosts() {
		h.writeFile("password", rootPassword)
	}
}

func listenURLs(format string, n *liveNode) []string {
	return slices.Concat(urlsAt(format, n.ip), urlsAt(format, "127.0.0.1"))
}
