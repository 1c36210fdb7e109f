package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// These tests follow the advice of an error on real servers. Package etcdtest/e2e/recovery does that for a lost quorum.

// realCluster runs the command against real servers.
type realCluster struct {
	*etcdtest.Cluster
	t         *testing.T
	dir       string
	endpoints []string
}

func startRealCluster(t *testing.T, voters int, flags ...string) *realCluster {
	dir := installCommand(t)
	c := etcdtest.Start(t, voters, etcdtest.WithVersion(release), etcdtest.WithElectionTimeout(3*time.Second), etcdtest.WithArgs(flags...))
	installEtcd(t, dir)
	return &realCluster{Cluster: c, t: t, dir: dir, endpoints: c.Endpoints()}
}

func (c *realCluster) command(args string) *exec.Cmd {
	words := slices.Insert(strings.Fields(args), 1, "--timeout=3m", "--endpoints="+strings.Join(c.endpoints, ","))
	if words[0] == "join" || words[0] == "promote" {
		words = slices.Insert(words, 1, "--read-within=5s")
	}
	cmd := exec.CommandContext(c.t.Context(), c.dir+"/etcdjoin", words...)
	cmd.Dir, cmd.Env = c.dir, []string{"PATH=" + c.dir + ":" + os.Getenv("PATH"), "HOME=" + c.dir}
	return cmd
}

// expect runs the command, checks its exit code and returns its output.
func (c *realCluster) expect(code int, args string) string {
	c.t.Helper()
	cmd := c.command(args)
	out, _ := cmd.CombinedOutput()
	require.Equal(c.t, code, cmd.ProcessState.ExitCode(), "%s\n%s", args, out)
	return string(out)
}

// interruptAt sends SIGINT to the command when it prints text, and returns its last line.
func (c *realCluster) interruptAt(text, args string) (last string) {
	cmd := c.command(args)
	stderr, err := cmd.StderrPipe()
	require.NoError(c.t, err)
	require.NoError(c.t, cmd.Start())
	for lines, sent := bufio.NewScanner(stderr), false; lines.Scan(); {
		last = lines.Text()
		c.t.Log(last)
		if !sent && strings.Contains(last, text) {
			sent = true
			assert.NoError(c.t, cmd.Process.Signal(os.Interrupt))
		}
	}
	require.EqualError(c.t, cmd.Wait(), "exit status 75")
	return last
}

// joinArgs returns the arguments of a join that starts etcd on the data and the ports of s.
func joinArgs(s *etcdtest.Server, flags ...string) string {
	return fmt.Sprintf("join %s %s %s --exec etcd -- --data-dir=%s --listen-peer-urls=%[2]s --listen-client-urls=%[5]s --advertise-client-urls=%[5]s "+
		"--listen-metrics-urls=%s --heartbeat-interval=300 --election-timeout=3000",
		s.Name, s.PeerURL, strings.Join(flags, " "), s.Dir, s.ClientURL, s.MetricsURL)
}

// startAsNew starts s with etcd's default state "new", and with the other servers in its initial cluster.
func (c *realCluster) startAsNew(s *etcdtest.Server, others ...*etcdtest.Server) {
	initial := s.Name + "=" + s.PeerURL
	for _, other := range others {
		initial += "," + other.Name + "=" + other.PeerURL
	}
	require.NoError(c.t, s.StartArgs(initial, "--initial-cluster-state=new", "--initial-cluster-token=other"))
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	_, err := s.WaitLog(ctx, "serving peer traffic")
	require.NoError(c.t, err)
}

const adviceToMoveData = "Next: .*only if .*initial-cluster-state.*move its data away"

// etcd ignores the corrected state, because its data keeps the wrong cluster ID.
func TestLearnerStartedAsNewIsPromotedAfterAdviceToMoveItsData(t *testing.T) {
	c := startRealCluster(t, 1)
	s := c.NewServer("new")
	c.expect(0, "add new "+s.PeerURL)
	c.startAsNew(s, c.Servers()...)
	assert.Regexp(t, adviceToMoveData, c.expect(2, "promote "+s.PeerURL))

	s.Kill()
	require.NoError(t, s.Start(c.InitialCluster(s)))
	assert.Regexp(t, adviceToMoveData, c.expect(2, "promote "+s.PeerURL))

	s.Kill()
	s.Wipe()
	require.NoError(t, s.Start(c.InitialCluster(s)))
	assert.Contains(t, c.expect(0, "promote "+s.PeerURL), "voters: 2")
}

// The peer URL, the endpoints and the path of the data are all correct.
func TestServerStartedAsNewBeforeItsAddJoinsAfterAdviceToMoveItsData(t *testing.T) {
	c := startRealCluster(t, 1)
	s := c.NewServer("new")
	c.startAsNew(s, c.Servers()...)
	assert.Regexp(t, adviceToMoveData, c.expect(1, "join new "+s.PeerURL))
	assert.Regexp(t, adviceToMoveData, c.expect(1, joinArgs(s, "--rejoin")))

	s.Kill()
	s.Wipe()
	assert.Contains(t, c.expect(0, joinArgs(s)), "voters: 2")
}

// The endpoints lead to an empty cluster, so this host's data may be the last copy of its writes.
func TestJoinWithWrongEndpointsKeepsDataAndAdvisesToCheckThem(t *testing.T) {
	c := startRealCluster(t, 2)
	s, empty := c.Servers()[1], c.NewServer("empty")
	c.PutSmall(3)
	s.Kill()
	c.startAsNew(empty)
	require.NoError(t, empty.WaitServing(t.Context()))
	c.endpoints = []string{empty.ClientURL}
	out := c.expect(1, joinArgs(s, "--rejoin"))
	assert.Contains(t, out, "Next: check the endpoints")
	assert.NotContains(t, out, "if both are correct")
	assert.DirExists(t, s.Dir+"/member")
}

// With this setting of etcd's sample file, etcd accepts the add although a voter is down.
func TestPromotionBesideDeadVoterSucceedsAfterAdviceToRemoveIt(t *testing.T) {
	c := startRealCluster(t, 3, "--strict-reconfig-check=false")
	leader, s := c.Leader(), c.NewServer("new")
	dead := slices.DeleteFunc(slices.Clone(c.Servers()), func(s *etcdtest.Server) bool { return s == leader })[0]
	dead.Kill()
	assert.Regexp(t, "quorum at risk: promote.*Next: .*etcdjoin remove", c.interruptAt("quorum at risk: promote", joinArgs(s)))

	c.expect(0, "remove "+dead.Name)
	assert.Contains(t, c.expect(0, joinArgs(s)), "voters: 3")
}
