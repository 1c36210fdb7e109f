package manifest_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

const debianURLs = `ETCD_LISTEN_PEER_URLS=http://10.0.0.2:2380
ETCD_LISTEN_CLIENT_URLS=http://10.0.0.2:2379,http://127.0.0.1:2379
ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.2:2379
`

func editForPeerURL(file, peerURL string) (string, error) {
	start := member.StartSpec{Name: "b", PeerURLs: []string{peerURL}, InitialCluster: "b=" + peerURL}
	edited, err := manifest.Edit(manifest.Environment, "file", []byte(file), manifest.Identity(start))
	return string(edited), err
}

func TestEditKeepsAddressesThatOnlyDNSRelatesToPeerURL(t *testing.T) {
	for _, c := range []struct{ former, urls, peerURL string }{
		{"", debianURLs, "http://b.example:2380"},
		{"ETCD_INITIAL_ADVERTISE_PEER_URLS=http://localhost:2380\n", debianURLs, "http://b.example:2380"},
		{"", "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379\nETCD_ADVERTISE_CLIENT_URLS=http://b.example:2379\n", "http://10.0.0.2:2380"},
	} {
		edited, err := editForPeerURL(c.former+c.urls, c.peerURL)
		require.NoError(t, err)
		assert.Subset(t, strings.Fields(edited), strings.Fields(c.urls))
	}
}

func TestEditRefusesAddressOfAnotherHost(t *testing.T) {
	for former, peerURL := range map[string]string{
		"": "http://10.0.0.3:2380",
		"ETCD_INITIAL_ADVERTISE_PEER_URLS=http://a.example:2380\n": "http://b.example:2380",
	} {
		_, err := editForPeerURL(former+debianURLs, peerURL)
		assert.ErrorContains(t, err, "neither the old nor the new host")
	}
}

func TestEditRefusesPlaceholderInClientURLUnlessCallerSetsThatURL(t *testing.T) {
	const file = "initial-advertise-peer-urls: http://${ADDRESS}:2380\nlisten-peer-urls: http://0.0.0.0:2380\n" +
		"listen-client-urls: http://0.0.0.0:2379\nadvertise-client-urls: http://${ADDRESS}:2379\n"
	const peerURL = "http://10.0.0.2:2380"
	change := manifest.Identity(member.StartSpec{Name: "b", PeerURLs: []string{peerURL}, InitialCluster: "b=" + peerURL})
	_, err := manifest.Edit(manifest.ConfigFile, "file", []byte(file), change)
	require.ErrorContains(t, err, "no shell expands the $ here; set advertise-client-urls, too")

	change["advertise-client-urls"] = "http://10.0.0.2:2379"
	edited, err := manifest.Edit(manifest.ConfigFile, "file", []byte(file), change)
	require.NoError(t, err)
	assert.NotContains(t, string(edited), "$")
}

func TestRefusalOfForceNewClusterNamesRunbookRebuild(t *testing.T) {
	for _, file := range []string{"ETCD_FORCE_NEW_CLUSTER=1\n", "DAEMON_ARGS=--force-new-cluster\n"} {
		_, err := editForPeerURL(file, "http://10.0.0.2:2380")
		assert.ErrorContains(t, err, `"The quorum is lost permanently" in docs/runbook.md`)
	}
}

func TestEditOfOwnFileWithSecondAddressNeedsItsPeerURL(t *testing.T) {
	for name, tc := range map[string]struct{ peerURL, clientURLs string }{
		"dual stack":     {"http://10.0.0.2:2380", "http://10.0.0.2:2379,http://[fd00::2]:2379"},
		"client network": {"http://10.0.0.2:2380", "http://192.0.2.2:2379"},
		"IPv6 spelling":  {"http://[fd00::2]:2380", "http://[fd00:0::2]:2379"},
	} {
		file := "ETCD_LISTEN_CLIENT_URLS=" + tc.clientURLs + "\nETCD_ADVERTISE_CLIENT_URLS=" + tc.clientURLs + "\n"
		_, err := editForPeerURL(file, tc.peerURL)
		assert.ErrorContains(t, err, "write the new peer URL into its initial-advertise-peer-urls", name)

		edited, err := editForPeerURL(file+"ETCD_INITIAL_ADVERTISE_PEER_URLS="+tc.peerURL+"\n", tc.peerURL)
		assert.NoError(t, err, name)
		assert.Subset(t, strings.Fields(edited), strings.Fields(file), name)
	}
}

func TestEditForStartRefusesInvalidURLUnlessItIsReplaced(t *testing.T) {
	const peerURL = "http://10.0.0.2:2380"
	for _, url := range []string{"__CLIENT_URL__", "10.0.0.2:2379", "http://10.0.0.2", "http://:2379"} {
		file := "ETCD_ADVERTISE_CLIENT_URLS=" + url + "\n"
		_, readErr := manifest.Read(manifest.Environment, "file", []byte(file))
		require.Error(t, readErr)
		_, err := editForPeerURL(file, peerURL)
		assert.EqualError(t, err, readErr.Error())

		for _, change := range []map[string]string{
			{"initial-advertise-peer-urls": peerURL, "advertise-client-urls": "http://10.0.0.2:2379"},
			{"log-level": "debug"}, // prepares no start
		} {
			_, err = manifest.Edit(manifest.Environment, "file", []byte(file), change)
			assert.NoError(t, err, url)
		}
	}
}

func TestEditKeepsUnusualURLThatEtcdAccepts(t *testing.T) {
	for _, url := range []string{"http://127.0.0.1:0", "http://127.0.0.1:2381,http://127.0.0.1:2381"} {
		edited, err := editForPeerURL("ETCD_LISTEN_METRICS_URLS="+url+"\n", "http://10.0.0.2:2380")
		assert.NoError(t, err)
		assert.Contains(t, edited, url)
	}
}

func TestEditTreatsEverySpellingOfLoopbackAsLocal(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "localhost", "[::1]", "127.0.1.1", "[0:0:0:0:0:0:0:1]"} {
		file := "ETCD_LISTEN_PEER_URLS=http://" + host + ":2380\nETCD_LISTEN_CLIENT_URLS=http://" + host + ":2379\n"
		edited, err := editForPeerURL(file, "http://10.0.0.2:2380")
		require.NoError(t, err, host)
		assert.Subset(t, strings.Fields(edited), []string{
			"ETCD_LISTEN_PEER_URLS=http://10.0.0.2:2380",
			"ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.2:2379",
		}, host)
		assert.Contains(t, edited, "http://"+host+":2379", "local clients keep their listener")
	}
}

func TestEditTellsMembersOnOneMachineApart(t *testing.T) {
	const file = "ETCD_INITIAL_ADVERTISE_PEER_URLS=http://127.0.0.2:2380\nETCD_LISTEN_PEER_URLS=http://127.0.0.2:2380\n" +
		"ETCD_LISTEN_CLIENT_URLS=http://127.0.0.2:2379\nETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.2:2379\n"
	edited, err := editForPeerURL(file, "http://127.0.0.3:2380")
	require.NoError(t, err)
	assert.Contains(t, edited, "ETCD_LISTEN_CLIENT_URLS=http://127.0.0.3:2379")
	assert.NotContains(t, edited, "127.0.0.2")
}
