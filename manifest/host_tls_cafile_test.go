package manifest

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/tlsfiles"
)

// withNegativeSerial returns the first certificate of a PEM file with the sign of its serial number changed.
func withNegativeSerial(t *testing.T, file []byte) []byte {
	block, _ := pem.Decode(file)
	const beforeSerial = "\xa0\x03\x02\x01\x02\x02" // version 3, and the tag of an integer
	block.Bytes[bytes.Index(block.Bytes, []byte(beforeSerial))+len(beforeSerial)+1] = 0x81
	_, err := x509.ParseCertificate(block.Bytes)
	require.ErrorContains(t, err, "negative serial")
	return pem.EncodeToMemory(block)
}

func TestSuccessionIsRefusedOnlyIfEtcdExitsOnCAFile(t *testing.T) {
	files := selfSignedFiles(t, "127.0.0.1", time.Hour)
	ca, err := os.ReadFile(files.TrustedCAFile)
	require.NoError(t, err)
	key, err := os.ReadFile(files.KeyFile)
	require.NoError(t, err)
	revocations := pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: []byte{0x30, 0}})
	for name, tc := range map[string]struct {
		content []byte
		refusal string
	}{
		"appended key":             {slices.Concat(ca, key), "PRIVATE KEY"},
		"appended revocation list": {slices.Concat(ca, revocations), "X509 CRL"},
		"older label":              {bytes.ReplaceAll(ca, []byte("CERTIFICATE"), []byte("X509 CERTIFICATE")), ""},
		"comments":                 {slices.Concat([]byte("# first\n"), ca, []byte("subject=second\n"), ca), ""},
		// Older system bundles have such a CA, and an etcd that was built with Go 1.22 or earlier reads it.
		"negative serial number": {slices.Concat(withNegativeSerial(t, ca), ca), ""},
	} {
		files.TrustedCAFile = dirWithFiles(t, map[string][]byte{"ca": tc.content}) + "/ca"
		urls := []string{"https://127.0.0.1:2380"}
		err := hostSettings{spec: Spec{PeerTLS: files, ListenPeerURLs: urls, AdvertisePeerURLs: urls}}.ports().CheckKeys(urls)
		if tc.refusal == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, tc.refusal, name)
		}
	}
}

// A CA file makes etcd require a client certificate, even without client-cert-auth.
func TestSuccessionByCallerWithoutCertificateIsRefusedOnlyIfClientPortHasCAFile(t *testing.T) {
	files := selfSignedFiles(t, "127.0.0.1", time.Hour)
	for _, hasCA := range []bool{true, false} {
		text := "name: m3\nlisten-client-urls: https://127.0.0.1:2379\nadvertise-client-urls: https://127.0.0.1:2379\n" +
			"client-transport-security:\n  cert-file: " + files.CertFile + "\n  key-file: " + files.KeyFile + "\n"
		if hasCA {
			text += "  trusted-ca-file: " + files.TrustedCAFile + "\n"
		}
		read, err := Read(ConfigFile, "etcd.yaml", []byte(text))
		require.NoError(t, err)
		caller := tlsfiles.Files{TrustedCAFile: files.TrustedCAFile}
		err = hostSettings{spec: read.Spec}.ports().CheckClientTrust(t.Context(), caller, []string{"https://127.0.0.1:2380"})
		assert.Equal(t, hasCA, err != nil, err)
	}
}
