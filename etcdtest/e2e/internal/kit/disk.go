package kit

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// SlowDisk returns the fault for [WithDiskFault] that delays each fdatasync by d.
func SlowDisk(d time.Duration) string { return fmt.Sprint("delay_exit=", d.Microseconds()) }

// WithDiskFault lets a join start etcd with the URLs and the directory of s, and report its exit. Each fdatasync of
// that etcd has the fault, which is in the syntax of strace. It has the election timeout of [LongElectionTimeout].
func WithDiskFault(t *testing.T, s *etcdtest.Server, fault string) func(*member.Config) {
	etcd, args := underStrace(t, s, fault)
	return func(c *member.Config) {
		c.Start = func(ctx context.Context, spec member.StartSpec) error {
			return etcd.Start(ctx, append(args, "--initial-cluster-state=existing", "--initial-cluster="+spec.InitialCluster)...)
		}
		c.Exited = etcd.Exited
	}
}

// FoundWithDiskFault is like [WithDiskFault], but starts a cluster of one.
func FoundWithDiskFault(t *testing.T, s *etcdtest.Server, fault string) {
	etcd, args := underStrace(t, s, fault)
	require.NoError(t, etcd.Start(t.Context(), append(args, "--initial-cluster="+s.Name+"="+s.PeerURL)...))
}

// underStrace returns a process that ends with the test, and its arguments. It skips the test without strace.
func underStrace(t *testing.T, s *etcdtest.Server, fault string) (*manifest.Process, []string) {
	strace, err := exec.LookPath("strace")
	if err != nil {
		t.Skip("needs strace to inject faults into fdatasync")
	}
	etcd := &manifest.Process{Program: strace, Log: filepath.Join(t.TempDir(), "etcd.log"), StopWithin: time.Second, EndWithParent: true}
	t.Cleanup(func() { _ = etcd.Stop(context.WithoutCancel(t.Context())) })
	return etcd, []string{
		"-D", "-f", "--seccomp-bpf", "-o", os.DevNull, "-e", "trace=fdatasync", "-e", "inject=fdatasync:" + fault,
		etcdtest.Binary(t, NewestRelease), "--name=" + s.Name, "--election-timeout=5000", "--data-dir=" + s.Dir,
		"--listen-peer-urls=" + s.PeerURL, "--initial-advertise-peer-urls=" + s.PeerURL,
		"--listen-client-urls=" + s.ClientURL, "--advertise-client-urls=" + s.ClientURL,
	}
}
