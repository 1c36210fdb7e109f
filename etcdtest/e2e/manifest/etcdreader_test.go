package manifest_test

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// An etcdReader runs the configuration parser of one etcd release.
type etcdReader struct {
	t       *testing.T
	logs    string // a directory for etcd's log files
	bin     string
	cmd     *exec.Cmd
	in      io.WriteCloser
	results *json.Decoder
	stderr  *bytes.Buffer
}

//go:embed testdata/etcdreader.go.tmpl
var etcdReaderSource string

func newEtcdReader(t *testing.T, release string) *etcdReader {
	t.Helper()
	packages := "go.etcd.io/etcd/server/v3"
	if strings.HasPrefix(release, "3.4.") {
		packages = "go.etcd.io/etcd"
	}
	source := strings.ReplaceAll(etcdReaderSource, "PACKAGES", packages)
	r := &etcdReader{t: t, logs: t.TempDir(), bin: etcdtest.Program(t, release, source)}
	t.Cleanup(r.end)
	return r
}

// A readerInput holds the arguments and environment for etcd.
type readerInput struct{ Args, Env []string }

// A readerResult holds etcd's error message or the parsed configuration.
type readerResult struct {
	refused string
	config  map[string]string
}

// parse sends q to the parser process. It starts a new process if needed, because etcd exits on invalid
// input.
func (r *etcdReader) parse(q readerInput) readerResult {
	r.t.Helper()
	if r.cmd == nil {
		r.start()
	}
	line, err := json.Marshal(q)
	require.NoError(r.t, err)
	_, err = r.in.Write(append(line, '\n'))
	require.NoError(r.t, err)
	var fields map[string]string
	if err := r.results.Decode(&fields); err != nil {
		output := r.exitOutput()
		return readerResult{refused: output}
	}
	if why, refused := fields["refused"]; refused {
		return readerResult{refused: why}
	}
	return readerResult{config: fields}
}

func (r *etcdReader) start() {
	r.t.Helper()
	r.cmd, r.stderr = exec.Command(r.bin), new(bytes.Buffer)
	r.cmd.Stderr, r.cmd.Dir = r.stderr, r.t.TempDir()
	var err error
	r.in, err = r.cmd.StdinPipe()
	require.NoError(r.t, err)
	out, childEnd, err := os.Pipe()
	require.NoError(r.t, err)
	r.cmd.ExtraFiles = []*os.File{childEnd}
	r.results = json.NewDecoder(out)
	require.NoError(r.t, r.cmd.Start())
	require.NoError(r.t, childEnd.Close())
	r.t.Cleanup(func() { _ = out.Close() })
}

// exitOutput returns the error output of the exited reader, without the usage text.
func (r *etcdReader) exitOutput() string {
	_ = r.cmd.Wait()
	r.cmd = nil
	output, _, _ := strings.Cut(r.stderr.String(), "Usage:\n")
	return "exit: " + strings.TrimSpace(output)
}

func (r *etcdReader) end() {
	if r.cmd != nil {
		_ = r.in.Close()
		_ = r.cmd.Wait()
	}
}
