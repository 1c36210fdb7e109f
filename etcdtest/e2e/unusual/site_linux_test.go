package unusual_test

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
)

const (
	routerAddress = "10.77.0.1"
	// namesFile is /etc/hosts of all hosts.
	namesFile = siteDir + "/names"
	// failureMark begins the lines that the test prints before the rest of the site's log.
	failureMark = "FAILURE: "
)

// A site has the hosts of one row.
type site struct {
	t        *testing.T
	row      row
	machines []*machine

	voters       map[*machine]cluster.ID // the expected voters; the ID is 0 until the member list has shown it
	acknowledged []string                // the keys that the site has written
}

func newSite(t *testing.T, r row) *site {
	s := &site{t: t, row: r, voters: map[*machine]cluster.ID{}}
	require.NoError(t, createAuthority())
	s.onRouter(nil, `ip link set lo up
		ip address add `+routerAddress+`/32 dev lo
		echo 1 >/proc/sys/net/ipv4/ip_forward
		echo 0 >/proc/sys/net/ipv4/icmp_ratelimit`)
	for number := 1; number <= hostsPerSite; number++ {
		s.machines = append(s.machines, &machine{t: t, host: r.hostAt(number, 0)})
	}
	for _, m := range s.machines {
		s.powerOn(m)
	}
	return s
}

func (s *site) onRouter(variables []string, script string) {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", script)
	cmd.Env = append(os.Environ(), variables...)
	out, err := cmd.CombinedOutput()
	require.NoError(s.t, err, "%s\n%s", script, out)
}

// powerOn boots m with the settings of its next boot, and connects it to the router.
func (s *site) powerOn(m *machine) {
	m.host = s.row.hostAt(m.number, m.boot+1)
	s.publishNames()
	if s.row.router != nil && m.boot == 1 {
		s.row.router(s, m.host)
	}
	m.powerOn(s.row, func(pid int) {
		// The kernel deletes the link of the previous boot some time after its last process has ended.
		s.onRouter(append(m.variables(), fmt.Sprint("PID=", pid)), `ip link delete "$NAME" 2>/dev/null || true
			ip link add "$NAME" up type veth peer name eth0 netns "$PID"
			ip route add "$SUBNET.0/24" via "$ADDRESS" dev "$NAME" onlink`)
	})
}

// retireUnlessVoter switches a replaced host off and drops its endpoint, as the manual advises. An embedded server
// would otherwise keep its ports.
func (s *site) retireUnlessVoter(m *machine) {
	if _, isVoter := s.voters[m]; !isVoter {
		m.powerOff()
		s.machines = slices.DeleteFunc(s.machines, func(other *machine) bool { return other == m })
	}
}

// publishNames lets the name of each host, with the suffix .test, resolve to its current address.
func (s *site) publishNames() {
	text := "127.0.0.1 localhost\n"
	for _, m := range s.machines {
		text += m.address + " " + m.name + ".test\n"
	}
	require.NoError(s.t, os.WriteFile(namesFile+".new", []byte(text), 0o644))
	require.NoError(s.t, os.Rename(namesFile+".new", namesFile))
}

// endpoints returns the client URLs of all hosts, as the manual advises.
func (s *site) endpoints() (urls []string) {
	for _, m := range s.machines {
		urls = append(urls, m.clientURL)
	}
	return urls
}

// busyMachine matches the warnings that a busy machine can cause on any host: a slow round trip or disk, an election,
// and a failed transfer of the leadership. It omits timeouts, because a check that hangs on an unusual host reports one too.
var busyMachine = regexp.MustCompile("is overloaded|its disk may be slow|has no leader|leadership could not be transferred")

func (s *site) checkResponse(c call, m *machine, got response) {
	for _, warning := range got.Warnings {
		if !s.isUseful(fmt.Sprintf("%s: %s", c, warning)) {
			s.t.Errorf("%s%s on %s has a needless warning: %s", failureMark, c, m.name, warning)
		}
	}
	if got.Err != "" {
		s.t.Fatalf("%s%s on %s failed: %q\n%s", failureMark, c, m.name, got.Err, m.etcdLogTail())
	}
}

func (s *site) isUseful(warning string) bool {
	for pattern := range s.row.warns {
		if regexp.MustCompile(pattern).MatchString(warning) {
			return true
		}
	}
	return busyMachine.MatchString(warning)
}
