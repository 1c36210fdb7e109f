package deps

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/version"
)

// The snippet is only compiled, because it would install a unit on this machine.
var _ = joinWithSystemd

func joinWithSystemd(ctx context.Context, client cluster.Client) error {
	spec := manifest.Spec{Version: version.MustParse("3.7.5"), DataDir: "/var/lib/etcd"}
	config := spec.Systemd("/etc/systemd/system/etcd.service", nil)
	config.Logger = slog.Default()
	_, err := etcdjoin.Join(ctx, client, "node-2", "http://10.0.0.2:2380", config)
	return err
}

func TestHostsPageShowsCompiledSnippet(t *testing.T) {
	source, err := os.ReadFile("snippet_test.go")
	require.NoError(t, err)
	snippet := regexp.MustCompile(`(?ms)^func joinWithSystemd.*?^}\n`).Find(source)
	page, err := os.ReadFile(filepath.Join(repository(t), "docs", "hosts.md"))
	require.NoError(t, err)
	assert.Contains(t, string(page), "```go\n"+string(snippet)+"```\n")
}
