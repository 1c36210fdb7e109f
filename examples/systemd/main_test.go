package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func fileWith(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestConfigFileWithMistypedOrMissingFieldIsRejected(t *testing.T) {
	_, err := readOptions(fileWith(t, `{"name": "a", "ip": "::1", "hosts": ["::1"], "setting": {}}`))
	require.ErrorContains(t, err, `unknown field "setting"`)
	_, err = readOptions(fileWith(t, `{"name": "a", "hosts": ["::1"], "settings": {}}`))
	require.ErrorContains(t, err, "must have name, ip and hosts")

	o, err := readOptions(fileWith(t, "\ufeff"+`{"name": "a", "ip": "::1", "hosts": ["::1"], "settings": {}}`))
	require.NoError(t, err)
	dial, err := o.dialConfig()
	require.NoError(t, err)
	require.Equal(t, []string{"https://[::1]:2379"}, dial.Endpoints)
	require.Empty(t, dial.Username)
}

func TestConfigFileMayHaveOnlyWhiteSpaceAfterClosingBrace(t *testing.T) {
	const complete = `{"name": "a", "ip": "::1", "hosts": ["::1"]}`
	_, err := readOptions(fileWith(t, complete+`, "settings": {"quota-backend-bytes": "8589934592"}}`))
	require.ErrorContains(t, err, "text after its closing brace")
	_, err = readOptions(fileWith(t, complete+" \r\n\r\n"))
	require.NoError(t, err)
}

func TestMissingUnreadableOrEmptyPasswordFileIsRejected(t *testing.T) {
	for _, path := range []string{filepath.Join(t.TempDir(), "missing"), t.TempDir(), fileWith(t, "\n")} {
		_, err := options{PasswordFile: path}.dialConfig()
		require.ErrorContains(t, err, path)
	}

	dial, err := options{PasswordFile: fileWith(t, "ends with a space \n")}.dialConfig()
	require.NoError(t, err)
	require.Equal(t, "root", dial.Username)
	require.Equal(t, "ends with a space ", dial.Password)
}

func TestAddressMustBelongToThisHost(t *testing.T) {
	require.NoError(t, options{IP: "127.0.0.1"}.checkAddress(t.Context()))
	require.ErrorContains(t, options{IP: "203.0.113.77"}.checkAddress(t.Context()), "Next: set ip")
}

// A Go program exits with 2 after a panic, and a repeated Join finishes its work.
func TestBootUnitStopsRepeatingOnlyAfterExitCode1(t *testing.T) {
	unit, err := os.ReadFile("etcd-boot.service")
	require.NoError(t, err)
	require.Regexp(t, `(?m)^RestartPreventExitStatus=1\r?$`, string(unit))
}
