//go:build unix

package main

import (
	"bytes"
	"context"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "etcdjoin" { // the link that the shell script calls
		main()
	}
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "ETCD") && !strings.HasPrefix(name, "ETCDJOIN") {
			os.Unsetenv(name)
		}
	}
	goleak.VerifyTestMain(m)
}

const newURL = "http://10.0.0.4:2380"

// fixture runs the command against the in-memory voters m1, m2 and m3.
type fixture struct {
	*clustertest.Cluster
	t        *testing.T
	terminal *os.File // nil: the output goes to stdout and stderr
	onEvent  func(line string)

	dialled        etcdjoin.DialConfig
	stdout, stderr bytes.Buffer
}

func withCluster(t *testing.T, test func(*testing.T, *fixture)) {
	t.Setenv("HOME", t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, Cluster: clustertest.New("http://10.0.0.1:2380", "http://10.0.0.2:2380", "http://10.0.0.3:2380")}
		time.Sleep(time.Minute) // etcd refuses changes in the first seconds
		test(t, f)
	})
}

func (f *fixture) Write(line []byte) (int, error) {
	if f.onEvent != nil {
		f.onEvent(string(line))
	}
	return f.stderr.Write(line)
}

func (f *fixture) run(ctx context.Context, args string) int {
	f.stdout.Reset()
	f.stderr.Reset()
	sys := system{nil, &f.stdout, f, func(c etcdjoin.DialConfig) (cluster.Client, func(), error) {
		f.dialled = c
		return f.Cluster, func() {}, nil
	}, func(_ etcdjoin.DialConfig, clientURLs func(cluster.Member) []string) (cluster.Client, func(), error) {
		return f.With(cluster.ClientConfig{Endpoints: clientURLs}), func() {}, nil
	}}
	if f.terminal != nil {
		sys.stdin, sys.stdout, sys.stderr = f.terminal, f.terminal, f.terminal
	}
	return run(ctx, strings.Fields(args), sys)
}

// expect runs the command, checks its exit code and returns its stdout.
func (f *fixture) expect(code int, args string) string {
	f.t.Helper()
	require.Equal(f.t, code, f.run(f.t.Context(), args), "%s\n%s%s", args, &f.stdout, &f.stderr)
	return f.stdout.String()
}

// startWhenAdded acts as the program that starts the server of m4.
func (f *fixture) startWhenAdded() { f.startWhenAddedAs("m4", newURL) }

func (f *fixture) startWhenAddedAs(name, peerURL string) {
	go func() {
		for {
			select {
			case <-f.t.Context().Done():
				return
			case <-time.After(300 * time.Millisecond):
			}
			spec := member.StartSpec{Name: name, PeerURLs: []string{peerURL}, InitialCluster: name + "=" + peerURL}
			for _, m := range f.Members() {
				if m.Started() {
					spec.InitialCluster += "," + m.Name + "=" + m.PeerURLs[0]
				} else {
					spec.MemberID = m.ID
				}
			}
			if spec.MemberID != 0 {
				assert.NoError(f.t, f.Start(context.Background(), spec))
				return
			}
		}
	}()
}

func (f *fixture) voters() (names []string) {
	for _, m := range f.LiveVoters() {
		names = append(names, m.Name)
	}
	return names
}

func writeFile(t *testing.T, dir, name, content string) string {
	path := filepath.Join(dir, name)
	require.NoError(t, os.WriteFile(path, []byte(content), 0o700))
	return path
}

func readFile(t *testing.T, path string) string {
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(data)
}

var update = flag.Bool("update", false, "rewrite the golden files")

func golden(t *testing.T, path, got string) {
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(got), 0o644))
	}
	assert.Equal(t, readFile(t, path), got, "renew it with -update")
}
