package manifest_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

func editForSecondHost(form manifest.Form, file string) (string, error) {
	start := member.StartSpec{Name: "b", PeerURLs: []string{"http://10.0.0.2:2380"}, InitialCluster: "b=http://10.0.0.2:2380"}
	edited, err := manifest.Edit(form, "file", []byte(file), manifest.Identity(start))
	return string(edited), err
}

// With force-new-cluster, the new member's first restart removes all other members.
func TestEditForStartRefusesSettingsThatBreakMembership(t *testing.T) {
	for file, cause := range map[string]string{
		"ETCD_FORCE_NEW_CLUSTER=1\n":          "force-new-cluster",
		"DAEMON_ARGS=--force-new-cluster\n":   "force-new-cluster",
		"ETCD_DISCOVERY_SRV=example.test\n":   "discovery-srv",
		"ETCD_PROXY=on\n":                     "proxy",
		"ETCD_OPTS=\"--debug --name node\"\n": "--name",
	} {
		_, err := editForSecondHost(manifest.Environment, file)
		assert.ErrorContains(t, err, cause, file)
	}
	_, err := editForSecondHost(manifest.ConfigFile, "force-new-cluster: true\n")
	assert.ErrorContains(t, err, "force-new-cluster")
	_, err = editForSecondHost(manifest.ConfigFile, "force-new-cluster: false\nproxy: 'off'\ndiscovery:\n")
	assert.NoError(t, err)
}

func TestMigrateRefusesRemovedFlagInsideVariable(t *testing.T) {
	_, _, err := manifest.Migrate(manifest.Environment, "file", []byte("DAEMON_ARGS=--experimental-initial-corrupt-check\n"), manifest.Migration{To: version.MustParse("3.7.4")})
	assert.ErrorContains(t, err, "DAEMON_ARGS")
}

func TestEditMovesEveryKindOfProbeToNewHost(t *testing.T) {
	edited, err := editForSecondHost(manifest.StaticPod, `apiVersion: v1
kind: Pod
metadata: {name: etcd}
spec:
  containers:
  - name: etcd
    image: etcd:3.6.17
    command:
    - etcd
    - --initial-advertise-peer-urls=http://10.0.0.1:2380
    - --listen-client-urls=http://127.0.0.1:2379,http://10.0.0.1:2379
    - --advertise-client-urls=http://10.0.0.1:2379
    livenessProbe:
      exec:
        command: [etcdctl, "--endpoints=http://10.0.0.1:2379,127.0.0.1:2379", endpoint, health]
    readinessProbe:
      tcpSocket: {host: 10.0.0.1, port: 2379}
    startupProbe:
      httpGet: {host: 10.0.0.1, port: 2379, path: /health}
`)
	require.NoError(t, err)
	assert.NotContains(t, edited, "10.0.0.1")
	assert.Contains(t, edited, "--endpoints=http://10.0.0.2:2379,127.0.0.1:2379")
}
