package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// selfSigned returns a folder whose certificate is its own authority.
func selfSigned(t *testing.T, dnsNames []string, usages ...x509.ExtKeyUsage) string {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{DNSNames: dnsNames, ExtKeyUsage: usages, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	dir := t.TempDir()
	for _, file := range []string{"/tls.crt", "/ca.crt"} {
		require.NoError(t, os.WriteFile(dir+file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	}
	return dir
}

func TestCertificatesNeedNamesUsagesAndOneAuthority(t *testing.T) {
	desired := []slot{{names: namesOf("db", 0)}, {names: namesOf("db", 1)}}
	check := func(dir string) error { return checkCertificates(dir, dir, desired) }
	wildcards, each := []string{"*.etcd.db.svc", "*.etcd.db.svc.other.domain"}, []string{"etcd-0.etcd.db.svc", "etcd-1.etcd.db.svc"}

	assert.NoError(t, check(selfSigned(t, wildcards)))
	assert.NoError(t, check(selfSigned(t, each)))
	for _, incomplete := range [][]string{wildcards[:1], wildcards[1:], each[:1]} {
		assert.ErrorContains(t, check(selfSigned(t, incomplete)), "both *.etcd.db.svc and *.etcd.db.svc.cluster.local")
	}
	assert.ErrorContains(t, check(selfSigned(t, each, x509.ExtKeyUsageServerAuth)), "clientAuth")
	assert.ErrorContains(t, check(t.TempDir()), "etcd-member-tls: it must exist")
	assert.ErrorContains(t, checkCertificates(selfSigned(t, each), selfSigned(t, nil), desired), "etcd-operator-tls")
}

func TestScriptWithoutDefaultExtensionsMakesCertificatesThatGoAccepts(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("needs openssl")
	}
	script, err := filepath.Abs("certificates.sh")
	require.NoError(t, err)
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("OPENSSL_CONF", dir+"/openssl.cnf")
	require.NoError(t, os.WriteFile("openssl.cnf", []byte("[req]\ndistinguished_name = name\n[name]\n"), 0o600))
	// A function replaces kubectl, so that the script reaches no cluster.
	output, err := exec.Command("sh", "-c", `kubectl() { :; }; . "$0"`, script, "db").CombinedOutput()
	require.NoError(t, err, string(output))

	authority, err := tls.LoadX509KeyPair("tls/ca.crt", "tls/ca.key")
	require.NoError(t, err)
	assert.True(t, authority.Leaf.IsCA)
	for _, name := range []string{"etcd-member", "etcd-operator"} {
		pair, err := tls.LoadX509KeyPair("tls/"+name+".crt", "tls/"+name+".key")
		require.NoError(t, err)
		assert.NoError(t, pair.Leaf.CheckSignatureFrom(authority.Leaf), name)
	}
}
