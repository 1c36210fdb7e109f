package manifest

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPreviousSettingsAdmitMoreClientsOnlyThroughFurtherPortAuthorityOrName(t *testing.T) {
	bundle := func(certificates ...string) string {
		var text []byte
		for _, c := range certificates {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(c)})...)
		}
		path := filepath.Join(t.TempDir(), "ca.crt")
		require.NoError(t, os.WriteFile(path, text, 0o600))
		return path
	}
	const ca, crl, names, port = "trusted-ca-file", "client-crl-file", "peer-cert-allowed-cn", "https://10.0.0.1:2379"
	for _, c := range []struct {
		setting, previous, next string
		admits                  bool
	}{
		{listenClient, port + ",http://10.0.0.1:2378", port, true},
		{listenClient, "http://10.0.0.1:2379", port, true},
		{listenClient, "https://0.0.0.0:2379", port, true},
		{listenClient, port, "https://0.0.0.0:2379", false},
		{listenClient, port + ",http://127.0.0.1:2378", port, false},
		{ca, bundle("old", "new"), bundle("new"), true},
		{ca, "", bundle("new"), true},
		{ca, bundle("old"), bundle("old", "new"), false},
		{crl, "", "/etc/revoked.crl", true},
		{crl, "/etc/revoked.crl", "", false},
		{names, "a,b", "a", true},
		{names, "a", "a,b", false},
	} {
		var previous, next hostSettings
		previous.spec.set(c.setting, c.previous)
		next.spec.set(c.setting, c.next)
		var want []string
		if c.admits {
			want = []string{c.setting}
		}
		assert.ElementsMatch(t, want, previous.admitsMoreThan(next), "%+v", c)
	}
}
