package manifest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func TestMayAddRefusesCipherSuitesWithoutOneForHTTP2(t *testing.T) {
	const hardened = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
	for kind, hooksFor := range successionHosts(t) {
		spec := hookSpec(t)
		spec.ClientTLS.Auto, spec.Settings = true, map[string]string{"cipher-suites": hardened}
		assert.ErrorContains(t, hooksFor(spec).MayAdd(t.Context(), joiner), "HTTP/2", kind)

		spec.Settings["listen-client-http-urls"] = "http://127.0.0.1:2382"
		assert.NoError(t, hooksFor(spec).MayAdd(t.Context(), joiner), kind)

		spec.Settings = map[string]string{"cipher-suites": hardened + "," + http2Suites[0]}
		assert.NoError(t, hooksFor(spec).MayAdd(t.Context(), joiner), kind)
	}
}

func TestMayAddRefusesHTTPSPeerPortOnlyIfNothingCanSetItsCertificate(t *testing.T) {
	const peerURL = "https://10.0.0.12:2380"
	const variables = "ETCD_LISTEN_PEER_URLS=" + peerURL + "\nETCD_LISTEN_CLIENT_URLS=http://10.0.0.12:2379\nETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.12:2379\n"
	m := cluster.Member{Name: "m2", PeerURLs: []string{peerURL}}
	for option, refuses := range map[string]bool{
		"":                                    true,
		"Environment=ETCD_PEER_CERT_FILE=/a":  true,
		"Environment=ETCD_PEER_AUTO_TLS=true": false,
		"ExecStartPre=/bin/true":              false,
		"Environment=ETCD_PEER_CERT_FILE=/a ETCD_PEER_KEY_FILE=/b": false,
		"PassEnvironment=ETCD_PEER_CERT_FILE ETCD_PEER_KEY_FILE":   false,
	} {
		config, err := ExistingUnit(t.Context(), unitWithFiles(t, map[string]string{
			"sample.service": packagedUnit, "sample": variables, "sample.service.d/a.conf": "[Service]\n" + option + "\n",
		}), (&systemctl{}).run)
		require.NoError(t, err)
		if err := config.MayAdd(t.Context(), m); refuses {
			assert.ErrorContains(t, err, "lack a peer certificate", option)
		} else {
			assert.NoError(t, err, option)
		}
	}

	m.PeerURLs = []string{"https" + strings.TrimPrefix(ownInstalledURL, "http")}
	pod := strings.ReplaceAll(installedPod, ownInstalledURL, m.PeerURLs[0])
	for more, refuses := range map[string]bool{"": true, "    envFrom: [{configMapRef: {name: tls}}]\n": false} {
		config, err := ExistingPod(unitWithFiles(t, map[string]string{"sample.service": strings.Replace(pod, "    command:", more+"    command:", 1)}))
		require.NoError(t, err)
		err = config.MayAdd(t.Context(), m)
		assert.Equal(t, refuses, err != nil && strings.Contains(err.Error(), "lack a peer certificate"), "%s: %v", more, err)
	}
}
