package manual

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest"
)

// programWithTLS returns examples/minimal with usage.md's lines for mutual TLS instead of its call of Dial.
// Those lines change spec, so they come directly before the config is built from it.
func programWithTLS(t *testing.T) string {
	block := regexp.MustCompile("(?s)With mutual TLS.*?```go\n(.*?)```").FindStringSubmatch(fixture.FromRepository(t, "docs/usage.md"))
	require.NotNil(t, block)
	program := fixture.FromRepository(t, "examples/minimal/main.go")
	parts := regexp.MustCompile(`(?s)(.*)\tclient := .*?client\.Close\(\)\n(.*)(\tconfig := .*)`).FindStringSubmatch(program)
	require.NotNil(t, parts)
	dial := `clusterURL, _, _ := strings.Cut(*endpoints, ",")` + "\n" + block[1] + "defer must(client, err).Close()\n"
	return parts[1] + parts[2] + dial + parts[3]
}

func TestProgramWithLinesForTLSJoinsClusterWithMutualTLS(t *testing.T) {
	level.Need(t, level.Large)
	etcd, dir := etcdtest.Start(t, 0, etcdtest.WithVersion("3.7.5"), etcdtest.WithTLS()), t.TempDir()
	first, node := etcd.NewServer("first"), etcd.NewServer("node-2")
	_, files := etcd.Files() // as with kubeadm, one CA serves both ports
	require.NoError(t, first.StartArgs(first.Name+"="+first.PeerURL, append(files.ClientFlags(), "--initial-cluster-state=new")...))
	for name, source := range map[string]string{
		"ca.crt": files.CA, "peer.crt": files.Cert, "peer.key": files.Key, "server.crt": files.Cert, "server.key": files.Key,
		"healthcheck-client.crt": files.Cert, "healthcheck-client.key": files.Key,
	} {
		require.NoError(t, os.Symlink(source, filepath.Join(dir, name)))
	}
	program := strings.ReplaceAll(programWithTLS(t), "/etc/kubernetes/pki/etcd", dir)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(program), 0o600))
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", filepath.Join(dir, "join"), filepath.Join(dir, "main.go")).CombinedOutput()
	require.NoError(t, err, "%s", out)

	t.Setenv("PATH", filepath.Dir(etcdtest.Binary(t, "3.7.5")))
	t.Chdir(dir)
	hooks := manifest.Spec{DataDir: "node-2.etcd"}.Process("node-2.yaml", &manifest.Process{StopWithin: time.Second})
	t.Cleanup(func() { assert.NoError(t, hooks.Stop(context.WithoutCancel(t.Context()))) })
	out, err = exec.CommandContext(t.Context(), "./join",
		"-endpoints", first.ClientURL, "-name", node.Name, "-peer-url", node.PeerURL, "-client-url", node.ClientURL).CombinedOutput()
	require.NoError(t, err, "%s", out)
	assert.Contains(t, string(out), "the join is complete")
	assert.NotContains(t, string(out), "cannot check")
}

// With equal files, Replace only warns of a rejected peer certificate, and removes the voter.
func TestLinesForTLSPassDifferentFilesForBothPorts(t *testing.T) {
	fields := regexp.MustCompile(`DialConfig\{.*ClientTLS: (\w+), PeerTLS: (\w+)`).FindStringSubmatch(programWithTLS(t))
	require.NotNil(t, fields)
	assert.NotEqual(t, fields[1], fields[2])
}
