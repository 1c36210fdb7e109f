package join_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

const changedQuota = "4000000000"

// A voterHost runs one voter with the hooks of Spec.Process.
type voterHost struct {
	t             *testing.T
	server        *etcdtest.Server // it has written the data, and is stopped
	peerURL, file string
	spec          manifest.Spec
	process       *manifest.Process
	warnings      kit.Warnings
}

// hostsAfterPowerCut returns the hosts of a cluster whose servers are all stopped.
func hostsAfterPowerCut(t *testing.T, voters int, opts ...etcdtest.Option) (c *etcdtest.Cluster, hosts []*voterHost) {
	c = kit.StartSlow(t, voters, opts...)
	client, peer := c.Files()
	for _, s := range c.Servers() {
		s.Stop()
		dir := t.TempDir()
		h := &voterHost{t: t, server: s, peerURL: s.PeerURL, file: filepath.Join(dir, "etcd.yaml")}
		h.process = &manifest.Process{Program: etcdtest.Binary(t, kit.NewestRelease), Log: filepath.Join(dir, "log"), StopWithin: time.Second, EndWithParent: true}
		h.spec = manifest.Spec{
			Version: version.MustParse(kit.NewestRelease), DataDir: s.Dir, Without: []string{"initial-corrupt-check"},
			AdvertiseClientURLs: []string{s.ClientURL}, MetricsURLs: []string{s.MetricsURL},
			ClientTLS: manifest.TLS{CertFile: client.Cert, KeyFile: client.Key, TrustedCAFile: client.CA},
			PeerTLS:   manifest.TLS{CertFile: peer.Cert, KeyFile: peer.Key, TrustedCAFile: peer.CA},
			Settings:  map[string]string{"bcrypt-cost": "4", "election-timeout": "3000"}, // an election would allow a restart
		}
		t.Cleanup(h.stop)
		hosts = append(hosts, h)
	}
	return c, hosts
}

func bootHosts(t *testing.T, c *etcdtest.Cluster, hosts ...*voterHost) {
	var wg sync.WaitGroup
	for _, h := range hosts {
		client := kit.NewClient(c)
		wg.Go(func() { assert.NoError(t, h.join(client, h.config())) })
	}
	wg.Wait()
	require.False(t, t.Failed())
}

func callerWith(t *testing.T, config clientv3.Config, reach cluster.ClientConfig) cluster.Client {
	client := cluster.NewClient(kit.Dial(t, config), reach)
	t.Cleanup(client.Close)
	return client
}

func (h *voterHost) stop()       { assert.NoError(h.t, h.process.Stop(context.Background())) }
func (h *voterHost) changeSpec() { h.spec.Settings["quota-backend-bytes"] = changedQuota }

func (h *voterHost) config() member.Config {
	config := h.spec.Process(h.file, h.process)
	h.warnings.Record(&config)
	return config
}

func (h *voterHost) joiner(client cluster.Client, config member.Config) *learner.LearnerJoiner {
	joiner, err := learner.NewJoiner(client, h.server.Name, config)
	require.NoError(h.t, err)
	return joiner
}

func (h *voterHost) join(client cluster.Client, config member.Config) error {
	_, err := h.joiner(client, config).Join(kit.Within(h.t, time.Minute), h.peerURL)
	return err
}

// step takes one Step without Memory.
func (h *voterHost) step(client cluster.Client, config member.Config) error {
	_, err := h.joiner(client, config).Step(kit.Within(h.t, time.Minute), h.peerURL, member.Memory{})
	return err
}

func (h *voterHost) read(path string) string {
	data, _ := os.ReadFile(path) // the log appears with the first start
	return string(data)
}

func (h *voterHost) awaitLog(text string) {
	require.Eventually(h.t, func() bool { return strings.Contains(h.read(h.process.Log), text) }, 3*time.Minute, 50*time.Millisecond)
}

// assertUntouched checks that the first process still runs, and that the file has this content.
func (h *voterHost) assertUntouched(t *testing.T, file string) {
	assert.Equal(t, file, h.read(h.file))
	assert.Zero(t, strings.Count(h.read(h.process.Log), "received signal"), "etcd was stopped")
	assert.True(t, h.process.Running())
}
