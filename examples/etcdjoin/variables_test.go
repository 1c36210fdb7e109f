//go:build unix

package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestUnsupportedEtcdctlVariableIsRefusedUnlessReplaced(t *testing.T) {
	for _, c := range []struct{ name, value, replacement string }{
		{"ETCDCTL_DISCOVERY_SRV", "example.org", "--endpoints a:2379"},
		{"ETCDCTL_DISCOVERY_SRV_NAME", "main", "--endpoints a:2379"},
		{"ETCDCTL_ENDPOINT", "b:2379", "--endpoints a:2379"},
		{"ETCDCTL_PEERS", "b:2379", "--endpoints a:2379"},
		{"ETCDCTL_AUTH_JWT_TOKEN", "secret", "--cert c --key k"},
		{"ETCDCTL_USERNAME", "root:secret", "--cert c --key k"},
		{"ETCDCTL_INSECURE_TRANSPORT", "0", "--endpoints https://a:2379"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(c.name, c.value)
			withCluster(t, func(t *testing.T, f *fixture) {
				f.expect(2, "remove --yes m2")
				assert.Contains(t, f.stderr.String(), c.name)
				assert.NotContains(t, f.stderr.String(), "secret")
				assert.Zero(t, f.dialled)
				f.expect(0, "status "+c.replacement)
				assert.Contains(t, f.stderr.String(), c.name+" is ignored")
			})
		})
	}
}

func TestEtcdctlVariablesWithoutEffectCauseNoWarning(t *testing.T) {
	for name, value := range map[string]string{"API": "3", "DISCOVERY_SRV": "", "INSECURE_TRANSPORT": "True", "INSECURE_SKIP_TLS_VERIFY": "0"} {
		t.Setenv("ETCDCTL_"+name, value)
	}
	withCluster(t, func(t *testing.T, f *fixture) {
		f.expect(0, "status")
		assert.Empty(t, f.stderr.String())
	})
}

func TestHelpOfAddShowsHowShellExportsVariables(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) { assert.Contains(t, f.expect(0, "add --help"), "set -a") })
}
