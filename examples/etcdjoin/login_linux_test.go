package main

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/manifest"
)

// The cluster has two voters, so no server can check the password while this host's server is stopped.
func TestJoinWithPasswordStartsServerThatQuorumNeeds(t *testing.T) {
	dir := installCommand(t)
	installEtcd(t, dir)
	c := etcdtest.Start(t, 1, etcdtest.WithVersion(release), etcdtest.WithTLS())
	enableAuth(t, c, "s3cret")
	client, peer := c.Files()
	caWithBOM := writeFile(t, dir, "ca.crt", "\ufeff"+readFile(t, client.CA))
	s, data := c.NewServer("node-2"), manifest.DataDir{Dir: filepath.Join(dir, "data")}
	join := func(endpoint, password string) (string, error) {
		cmd := exec.Command(dir+"/etcdjoin", slices.Concat([]string{
			"join", s.Name, s.PeerURL, "--timeout=3m", "--endpoints", endpoint,
			"--cacert", caWithBOM, "--cert", client.Cert, "--key", client.Key, "--peer-cacert", peer.CA, "--peer-cert", peer.Cert, "--peer-key", peer.Key,
			"--exec", dir + "/etcd", "--", "--data-dir=" + data.Dir, "--advertise-client-urls=" + s.ClientURL, "--listen-metrics-urls=" + s.MetricsURL,
		}, client.ClientFlags(), peer.PeerFlags())...)
		cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "ETCDCTL_USER=root:" + password}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	kill := func() {
		pids := strings.Fields(readFile(t, dir+"/pids"))
		pid, err := strconv.Atoi(pids[len(pids)-1])
		require.NoError(t, err)
		require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
		require.Eventually(t, func() bool {
			history, err := data.History(t.Context())
			return err == nil && !history.Locked
		}, time.Minute, 10*time.Millisecond)
	}
	live, dead := c.Endpoints()[0], c.NewServer("never-started").ClientURL
	out, err := join(live, "s3cret")
	require.NoError(t, err, out)

	for _, endpoint := range []string{live, dead} {
		kill()
		out, err = join(endpoint, "s3cret")
		require.NoError(t, err, out)
	}
	kill()
	out, err = join(dead, "wrong")
	require.Error(t, err, out)
	require.Contains(t, out, "permission denied")
}

// The advertised client URL is a missing socket, and the command has no certificate for the peer ports.
func TestRemoveWithPasswordWorksIfOnlyEndpointsRespond(t *testing.T) {
	dir := installCommand(t)
	hidden := etcdtest.WithClientURLs(func(string) []string { return []string{"unixs://missing:2379"} })
	c := etcdtest.Start(t, 3, etcdtest.WithVersion(release), etcdtest.WithTLS(), hidden)
	leader := c.Leader()
	enableAuth(t, c, "s3cret")
	dead := slices.DeleteFunc(c.Servers(), func(s *etcdtest.Server) bool { return s == leader })[0]
	dead.Kill()
	client, _ := c.Files()
	cmd := exec.Command(dir+"/etcdjoin", "remove", dead.Name, "--timeout=2m", "--endpoints", strings.Join(c.Endpoints(), ","),
		"--cacert", client.CA, "--cert", client.Cert, "--key", client.Key)
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "ETCDCTL_USER=root:s3cret"}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Regexp(t, "(?s)no voter responds.*is removed", string(out))
}
