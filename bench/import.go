package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	importedPackages = "packages compiled into it"
	binarySize       = "size of the binary"
)

// importers are two versions of a program: with only etcd's client, and with this library.
var importers = []struct {
	method method
	source string
}{
	{method{name: none.name}, `package main

import clientv3 "go.etcd.io/etcd/client/v3"

func main() {
	if c, err := clientv3.New(clientv3.Config{}); err == nil {
		c.Close()
	}
}
`},
	{ours, `package main

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func main() {
	if c, err := clientv3.New(clientv3.Config{}); err == nil {
		if j, err := learner.NewJoiner(cluster.NewClient(c, cluster.ClientConfig{}), "", member.Config{}); err == nil {
			_, _ = j.Join(context.Background(), "")
		}
	}
}
`},
}

// runImport builds the importers in the library's module, so that its dependency versions
// apply. Their sources exist only in an overlay.
func runImport(b *bench) {
	dir := b.TempDir()
	root, err := filepath.Abs("..")
	b.must(err)
	for _, p := range importers {
		source, overlay, binary := filepath.Join(dir, "main.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "importer")
		b.must(os.WriteFile(source, []byte(p.source), 0o600))
		replace, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.Join(root, "importer", "main.go"): source}})
		b.must(err)
		b.must(os.WriteFile(overlay, replace, 0o600))
		packages := b.goCommand(root, "list", "-overlay", overlay, "-deps", "./importer")
		b.goCommand(root, "build", "-overlay", overlay, "-trimpath", "-ldflags=-s -w", "-o", binary, "./importer")
		built, err := os.Stat(binary)
		b.must(err)
		b.result.add("a program that imports it", importedPackages, "", p.method, float64(strings.Count(packages, "\n")))
		b.result.add("a program that imports it", binarySize, "MiB", p.method, float64(built.Size())/(1<<20))
	}
}

func (b *bench) goCommand(dir string, args ...string) string {
	cmd := exec.CommandContext(b.Context(), "go", args...)
	cmd.Dir, cmd.Env = dir, append(outsideOfWorkspaces(), "ETCDJOIN_TESTS=medium") // the test of runWait needs that level
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if err != nil {
		b.Fatalf("go %s: %w\n%s", args[0], err, stderr.String())
	}
	return string(stdout)
}

// outsideOfWorkspaces turns workspaces off, as they are for a program that imports the library.
func outsideOfWorkspaces() []string { return append(os.Environ(), "GOWORK=off") }
