package network_test

import "slices"

// This file has the procedures of docs/changes.md that other procedures contain.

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

func listenURLs(format string, n *liveNode) []string {
	return slices.Concat(urlsAt(format, n.ip), urlsAt(format, "127.0.0.1"))
}
