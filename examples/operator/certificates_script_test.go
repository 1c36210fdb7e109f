package main

import (
	"crypto/tls"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeKubectl keeps the script from reaching a cluster. It reads the ca.crt of a Secret from the variable MEMBER or OPERATOR,
// and responds to an apply as if another command had written the Secret.
const fakeKubectl = `kubectl() {
	case "$*" in
	*"get secret etcd-member-tls"*) printf %s "$MEMBER" ;;
	*"get secret etcd-operator-tls"*) printf %s "$OPERATOR" ;;
	apply*--force-conflicts*) echo "secret applied" ;;
	apply*) echo "Apply failed with 3 conflicts" && return 1 ;;
	esac
}`

// scriptInEmptyFolder changes the working directory, and returns a function that runs certificates.sh there.
func scriptInEmptyFolder(t *testing.T) func(memberCA, operatorCA string) (string, error) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("needs openssl")
	}
	script, err := filepath.Abs("certificates.sh")
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	return func(memberCA, operatorCA string) (string, error) {
		cmd := exec.Command("sh", "-c", fakeKubectl+`; . "$0"`, script, "db")
		cmd.Env = append(os.Environ(), "MEMBER="+memberCA, "OPERATOR="+operatorCA)
		output, err := cmd.CombinedOutput()
		return string(output), err
	}
}

func TestScriptWithoutDefaultExtensionsMakesCertificatesThatGoAccepts(t *testing.T) {
	run := scriptInEmptyFolder(t)
	t.Setenv("OPENSSL_CONF", "openssl.cnf")
	require.NoError(t, os.WriteFile("openssl.cnf", []byte("[req]\ndistinguished_name = name\n[name]\n"), 0o600))
	output, err := run("", "")
	require.NoError(t, err, output)
	assert.Contains(t, output, "Creating a new authority")

	authority, err := tls.LoadX509KeyPair("tls/ca.crt", "tls/ca.key")
	require.NoError(t, err)
	assert.True(t, authority.Leaf.IsCA)
	for _, name := range []string{"etcd-member", "etcd-operator"} {
		pair, err := tls.LoadX509KeyPair("tls/"+name+".crt", "tls/"+name+".key")
		require.NoError(t, err)
		assert.NoError(t, pair.Leaf.CheckSignatureFrom(authority.Leaf), name)
	}
}

func TestScriptInAnotherFolderCreatesNoAuthorityIfEitherSecretHasOne(t *testing.T) {
	run := scriptInEmptyFolder(t)
	for secret, authorities := range map[string][2]string{"etcd-member-tls": {"first", ""}, "etcd-operator-tls": {"", "first"}} {
		output, err := run(authorities[0], authorities[1])
		assert.Error(t, err)
		assert.Regexp(t, "(?s)"+secret+".*Secrets not changed", output)
		assert.NotContains(t, output, "secret applied")
		assert.NoFileExists(t, "tls/ca.key")
	}
}

func TestScriptInItsFirstFolderRenewsAndRepairsSecretsWithSameAuthority(t *testing.T) {
	run := scriptInEmptyFolder(t)
	output, err := run("", "")
	require.NoError(t, err, output)
	first := readAuthority(t, "tls")

	for name, authorities := range map[string][2]string{
		"renewal":                   {first, first},
		"missing members' Secret":   {"", first},
		"missing operator's Secret": {first, ""},
		"wrong operator's Secret":   {first, "another"},
	} {
		output, err := run(authorities[0], authorities[1])
		assert.NoError(t, err, name)
		assert.Regexp(t, "(?s)secret applied.*secret applied", output, name)
		assert.NotContains(t, output, "Creating a new authority", name)
		assert.Equal(t, first, readAuthority(t, "tls"), name)
	}
}
