package network_test

import (
	"cmp"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	library "github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/manifest"
)

// tool is the way in which the hosts of a test call the library.
type tool string

const (
	withCommand tool = "command"
	withSpec    tool = "Spec" // the installer calls Spec.Process, and omits all URLs that have a default
)

// liveNode is a host of a liveCluster. A change of its settings takes effect with the next call.
type liveNode struct {
	node
	id      string
	dataDir string // relative to the host's directory; only the command accepts another than "data"
}

// urlsAt returns a list of one URL, from a format such as "http://%s:2379".
func urlsAt(format, address string) []string { return []string{fmt.Sprintf(format, address)} }

// clientURLs returns the URLs that the member must advertise.
func (n *liveNode) clientURLs() []string {
	switch {
	case n.member.Client != nil:
		return n.member.Client
	case n.member.ClientTLS.CertFile != "":
		return urlsAt("https://%s:2379", n.ip)
	}
	return urlsAt("http://%s:2379", n.ip)
}

// serverFiles returns etcd's TLS settings for the certificate FILE.crt.
func (n *liveNode) serverFiles(file string) manifest.TLS {
	path := filepath.Join(n.dir, file)
	return manifest.TLS{TrustedCAFile: filepath.Join(n.dir, "ca.crt"), CertFile: path + ".crt", KeyFile: path + ".key"}
}

// callerFiles returns a client's TLS settings for the certificate FILE.crt in its working directory.
func callerFiles(file string) library.TLSFiles {
	return library.TLSFiles{TrustedCAFile: "ca.crt", CertFile: file + ".crt", KeyFile: file + ".key"}
}

// tlsFlags returns the flags of etcdjoin and etcdctl for these files.
func tlsFlags(prefix string, f library.TLSFiles) string {
	if f.CertFile == "" {
		return ""
	}
	return fmt.Sprintf(" --%scacert=%s --%[1]scert=%[3]s --%[1]skey=%[4]s", prefix, f.TrustedCAFile, f.CertFile, f.KeyFile)
}

// etcdFlags returns the member's settings as flags of etcd.
func (n *liveNode) etcdFlags() string {
	m := n.member
	flags := map[string]string{
		"data-dir":              "$PWD/" + n.dataDir,
		"listen-peer-urls":      strings.Join(m.ListenPeer, ","),
		"listen-client-urls":    strings.Join(m.ListenClient, ","),
		"advertise-client-urls": strings.Join(m.Client, ","),
	}
	if m.Metrics != nil {
		flags["listen-metrics-urls"] = strings.Join(m.Metrics, ",")
	}
	maps.Copy(flags, m.Settings)
	for prefix, f := range map[string]manifest.TLS{"": m.ClientTLS, "peer-": m.PeerTLS} {
		if f.TrustedCAFile != "" {
			flags[prefix+"trusted-ca-file"], flags[prefix+"client-cert-auth"] = f.TrustedCAFile, "true"
		}
		if f.CertFile != "" {
			flags[prefix+"cert-file"], flags[prefix+"key-file"] = f.CertFile, f.KeyFile
		}
	}
	for _, name := range m.Without {
		flags[name] = ""
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		fmt.Fprintf(&text, " --%s=%s", name, flags[name])
	}
	return text.String()
}

// etcdjoin returns the command with the flags of its connection.
func (c *liveCluster) etcdjoin() string {
	line := "etcdjoin --timeout=3m --endpoints=" + strings.Join(c.dial.Endpoints, ",") + tlsFlags("", c.dial.ClientTLS) + tlsFlags("peer-", c.dial.PeerTLS)
	if c.dial.Username != "" {
		line += " --user=" + c.dial.Username + " --password-file=password"
	}
	return line + " "
}

// command returns the command line of a subcommand for the member of n.
func (c *liveCluster) command(n *liveNode, subcommand string) string {
	return fmt.Sprintf("%s%s %s %s --exec etcd --%s", c.etcdjoin(), subcommand, n.member.Name, n.member.Peer[0], n.etcdFlags())
}

// call runs "init", join or "restart" with the cluster's tool. It requires success, and returns the warnings.
func (c *liveCluster) call(n *liveNode, subcommand string) (warnings []string) {
	c.t.Helper()
	if c.tool == withCommand {
		for line := range strings.Lines(n.run(c.command(n, subcommand))) {
			if strings.HasPrefix(line, "warning") || strings.HasPrefix(line, "one way") {
				warnings = append(warnings, line)
			}
		}
		return warnings
	}
	got := c.callInstaller(n, subcommand)
	require.Empty(c.t, got.Err)
	dependsOnlyOnRelease := func(warning string) bool {
		return strings.HasPrefix(warning, "cannot verify that it is a voter in raft")
	}
	return slices.DeleteFunc(got.Warnings, dependsOnlyOnRelease)
}

func (c *liveCluster) callInstaller(n *liveNode, subcommand string) reply {
	verb := map[string]string{"init": "found", join: "join", "restart": "restart"}[subcommand]
	got := send(n.dir, request{Verb: verb, Member: n.member, Dial: c.dial, Within: 3 * time.Minute})
	c.t.Logf("%s: %s: %s\n%s", n.name, verb, cmp.Or(got.Err, "ok"), strings.Join(got.Events, "\n"))
	return got
}

// refusal runs join or "restart" with changed settings, and returns the error in one line. It then restores the settings.
func (c *liveCluster) refusal(n *liveNode, subcommand string, change func(*liveNode)) string {
	c.t.Helper()
	defer func(before memberSettings) { n.member = before }(n.member)
	change(n)
	if c.tool == withCommand {
		return strings.Join(strings.Fields(n.fail(c.command(n, subcommand))), " ")
	}
	return c.callInstaller(n, subcommand).Err
}

// serveAt lets the member advertise a URL for each format, and listen only there.
func (n *liveNode) serveAt(formats ...string) {
	n.member.Client = nil
	for _, format := range formats {
		n.member.Client = append(n.member.Client, urlsAt(format, n.ip)...)
	}
	n.member.ListenClient = n.member.Client
}

// restart requires a restart without a warning, after which the application can write.
func (c *liveCluster) restart(n *liveNode) {
	c.t.Helper()
	assert.Empty(c.t, c.call(n, "restart"), "warnings of %s", n.name)
	c.app.awaitWrite()
}

// signal sends a signal to the etcd that the command has started, and waits for its exit. Each host has its own process IDs.
func (n *liveNode) signal(name string) {
	n.t.Helper()
	n.run("kill -" + name + " $(pidof etcd); timeout 120 sh -c 'while pidof -q etcd; do sleep 0.1; done'")
}

// reboot kills etcd, and runs the join at boot with the current settings.
func (c *liveCluster) reboot(n *liveNode) {
	c.t.Helper()
	if c.tool == withCommand {
		n.signal("KILL")
	} else {
		n.powerOff()
		n.startInstaller()
	}
	assert.Empty(c.t, c.call(n, join), "warnings of %s", n.name)
	c.app.awaitWrite()
}

// etcdctl runs etcdctl on the application's host, with the operator's credentials.
func (c *liveCluster) etcdctl(endpoints []string, args string) string {
	c.t.Helper()
	line := "etcdctl --dial-timeout=30s --command-timeout=30s --endpoints=" + strings.Join(endpoints, ",") + tlsFlags("", c.dial.ClientTLS)
	if c.dial.Username != "" {
		line += " --user=" + c.dial.Username + ":" + c.dial.Password
	}
	return c.app.run(line + " " + args)
}

// curl requests /version at a URL, and returns the response or curl's error.
func (h *host) curl(flags, url string) string {
	h.t.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		h.t.Skip("needs curl")
	}
	out, _ := h.try("curl --http1.1 --silent --show-error --max-time 30 --cacert ca.crt " + flags + " " + url + "/version")
	return out
}

// The flags of curl for a certificate, and patterns for its results.
const (
	asClient = "--cert client.crt --key client.key"
	asPeer   = "--cert peer.crt --key peer.key"

	served     = `"etcdserver"`
	portClosed = `curl: \(7\)`
	// A server that ends the connection causes one of several errors, depending on when curl notices that.
	connectionEnded = `curl: \((35|52|55|56)\)`
	plainHTTPEnded  = connectionEnded + "|HTTP request to an HTTPS server"
)
