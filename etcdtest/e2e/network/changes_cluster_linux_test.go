package network_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	library "github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/etcdtools"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/writes"
)

const (
	// longestPause is the limit for the time between two acknowledged writes. It allows several elections on a busy machine.
	longestPause = 30 * time.Second
	healthy      = "voters: 3, tolerated failures: 1"
	// oldestRelease cannot serve http and https on one port, and lacks listen-client-http-urls.
	oldestRelease = "3.4.13"
)

// setup describes a liveCluster before its first change.
type setup struct {
	tool      tool
	release   string
	mutualTLS bool
	metrics   bool              // etcd serves its metrics at the host's address
	spares    int               // the number of hosts without a member
	settings  map[string]string // further settings of etcd
}

// liveCluster has three voters, and an application that writes all the time.
type liveCluster struct {
	t              *testing.T
	tool           tool
	ca             authority
	voters, spares []*liveNode
	app            *application
	dial           library.DialConfig // the connection of the operator's tools on all hosts
	mostVoters     int                // the highest number of voters that the application may see
}

// withEachTool runs a test with the command and with a Spec, each on old and new releases.
func withEachTool(t *testing.T, test func(*testing.T, setup)) {
	t.Parallel()
	for _, each := range []tool{withCommand, withSpec} {
		t.Run(string(each), func(t *testing.T) {
			t.Parallel()
			for _, release := range kit.Repetitions(t, oldestRelease, "3.5.37", kit.NewestRelease) {
				t.Run(release, func(t *testing.T) {
					t.Parallel()
					test(t, setup{tool: each, release: release})
				})
			}
		})
	}
}

func startLiveCluster(t *testing.T, s setup) *liveCluster {
	programs := buildPrograms(t, s.release)
	require.NoError(t, os.Symlink(etcdtools.Etcdctl(t, kit.NewestRelease), filepath.Join(programs, "etcdctl")))
	hosts := newHosts(t, programs, 4+s.spares)
	c := &liveCluster{t: t, tool: s.tool, ca: newAuthority(t, "root"), app: &application{host: hosts[3+s.spares]}, mostVoters: 3}
	c.ca.equip(hosts...)
	var nodes []*liveNode
	for _, h := range hosts[:3+s.spares] {
		nodes = append(nodes, newLiveNode(h, s))
	}
	c.voters, c.spares = nodes[:3], nodes[3:]
	if s.mutualTLS {
		c.dial.ClientTLS, c.dial.PeerTLS = callerFiles("client"), callerFiles("peer")
	}
	for i, n := range c.voters {
		c.dial.Endpoints = append(c.dial.Endpoints, n.clientURLs()...)
		c.call(n, []string{"init", join, join}[i])
	}
	for _, n := range c.voters {
		n.id = c.listedID(n)
	}
	c.app.start()
	c.useEndpoints(c.dial.Endpoints)
	return c
}

func newLiveNode(h *host, s setup) *liveNode {
	n := &liveNode{node: node{host: h}, dataDir: "data"}
	n.member = memberSettings{Name: h.name, Dir: h.dir, Release: s.release, Defaults: true, Settings: map[string]string{"election-timeout": "3000"}}
	m, scheme := &n.member, "http"
	maps.Copy(m.Settings, s.settings)
	if s.mutualTLS {
		m.ClientTLS, m.PeerTLS, scheme = n.serverFiles("server"), n.serverFiles("peer"), "https"
	}
	m.Peer = urlsAt(scheme+"://%s:2380", h.ip)
	if s.metrics {
		m.Metrics = urlsAt("http://%s:2381", h.ip)
	}
	if s.tool == withSpec {
		n.startInstaller()
		return n
	}
	m.ListenPeer, m.Client = m.Peer, n.clientURLs()
	m.ListenClient = slices.Concat(m.Client, urlsAt(scheme+"://%s:2379", "127.0.0.1"))
	return n
}

// useEndpoints gives new endpoints to the application and to the operator's tools.
func (c *liveCluster) useEndpoints(urls []string) {
	c.t.Helper()
	c.dial.Endpoints = urls
	c.app.Dial.Endpoints, c.app.Dial.ClientTLS = urls, c.dial.ClientTLS
	c.app.reconnect()
}

// voterURLs returns one URL for each voter, from a format such as "http://%s:2379".
func (c *liveCluster) voterURLs(format string) (urls []string) {
	for _, n := range c.voters {
		urls = append(urls, urlsAt(format, n.ip)...)
	}
	return urls
}

func (c *liveCluster) listedID(n *liveNode) string {
	c.t.Helper()
	found := regexp.MustCompile(`(?m)^(\w+), started, ` + n.member.Name + `,`).FindStringSubmatch(c.etcdctl(c.dial.Endpoints, "member list"))
	require.NotNil(c.t, found, "no member is named %s", n.member.Name)
	return found[1]
}

// avoidLeadership moves the leadership to another voter, if n has it.
func (c *liveCluster) avoidLeadership(n *liveNode) {
	c.t.Helper()
	status := c.app.run(c.etcdjoin() + "status")
	if regexp.MustCompile(`(?m)^` + n.member.Name + ` +\w+ +leader`).MatchString(status) {
		other := c.voters[(slices.Index(c.voters, n)+2)%3]
		c.etcdctl(n.clientURLs()[:1], "move-leader "+other.id)
	}
}

// hosts returns the hosts of the application and of the voters.
func (c *liveCluster) hosts() []*host {
	all := []*host{c.app.host}
	for _, n := range c.voters {
		all = append(all, n.host)
	}
	return all
}

// check requires that no acknowledged write is lost, that the number of voters has held, and that the application has
// had no outage. It returns the acknowledged keys.
func (c *liveCluster) check() (acknowledged []string) {
	c.t.Helper()
	c.app.awaitWrite()
	attempts := c.app.attempts()
	var voters []int
	var pause time.Duration
	last, failures := attempts[0].Ended, map[string]int{}
	for _, a := range attempts {
		if a.Voters > 0 {
			voters = append(voters, a.Voters)
		}
		if a.Err == "" {
			acknowledged, pause, last = append(acknowledged, a.Key), max(pause, a.Ended.Sub(last)), a.Ended
		} else {
			failures[a.Err]++
		}
	}
	c.t.Logf("%d of %d writes were acknowledged, with a pause of at most %v; errors: %v",
		len(acknowledged), len(attempts), pause.Round(time.Millisecond), failures)
	assert.Equal(c.t, 3, slices.Min(voters), "the lowest number of voters")
	assert.LessOrEqual(c.t, slices.Max(voters), c.mostVoters, "the highest number of voters")
	assert.Less(c.t, pause, longestPause, "the application had an outage")
	c.checkState(acknowledged)
	return acknowledged
}

// checkState requires that each voter has the keys, and that the cluster is healthy with the expected IDs, names and URLs.
func (c *liveCluster) checkState(acknowledged []string) {
	c.t.Helper()
	var members []string
	for _, n := range c.voters {
		c.etcdctl(n.clientURLs(), "get "+keyPrefix+" --prefix --keys-only >keys")
		stored, err := os.ReadFile(filepath.Join(c.app.dir, "keys"))
		require.NoError(c.t, err)
		writes.RequireStored(c.t, acknowledged, strings.Fields(string(stored)))
		members = append(members, fmt.Sprintf("%s, started, %s, %s, %s, false", n.id, n.member.Name, n.member.Peer[0], n.clientURLs()[0]))
	}
	assert.ElementsMatch(c.t, members, strings.Split(strings.TrimSpace(c.etcdctl(c.dial.Endpoints, "member list")), "\n"))
	assert.Contains(c.t, c.app.run(c.etcdjoin()+"status"), healthy)
}
