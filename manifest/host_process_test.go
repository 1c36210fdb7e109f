package manifest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

// Go reads the proxy variables only once, so the test runs in a child process. It dials neither the proxy nor the voter.
func TestMayAddWarnsIfChildWouldReachVoterThroughInheritedProxy(t *testing.T) {
	if os.Getenv("PROXY_TEST_CHILD") == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "PROXY_TEST_CHILD=1", "HTTP_PROXY=http://user:SECRET@127.0.0.1:1", "NO_PROXY=192.0.2.0/25")
		output, err := child.CombinedOutput()
		require.NoError(t, err, string(output))
		return
	}
	for name, tc := range map[string]struct {
		host, env string
		warns     bool
	}{
		"proxied voter":   {host: "192.0.2.200", warns: true},
		"in NO_PROXY":     {host: "192.0.2.1"},
		"on loopback":     {host: "127.0.0.1"},
		"NO_PROXY in Env": {host: "192.0.2.200", env: "no_proxy=*"},
	} {
		config := hookSpec(t).Process(filepath.Join(t.TempDir(), "etcd.yaml"), &Process{Program: "true", Env: strings.Fields(tc.env)})
		voter := cluster.Seen{ID: 1, PeerURLs: []string{"http://" + tc.host + ":2380"}}
		warned := warningsDuring(t, func(ctx context.Context) {
			ctx = hostfile.With(ctx, func(c *hostfile.Call) { c.Voters.All = []cluster.Seen{voter} })
			require.NoError(t, config.MayAdd(ctx, joiner))
		})
		assert.Equal(t, tc.warns, strings.Contains(warned, "NO_PROXY"), "%s: %s", name, warned)
		assert.NotContains(t, warned, "SECRET", name)
	}
}
