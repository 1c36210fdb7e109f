package manifest

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/tests/hints"
	"github.com/etcdjoin/etcdjoin/member"
)

// podFounding founds a cluster in a static pod that never serves. The test writes the kubelet's logs.
type podFounding struct {
	t          *testing.T
	spec       Spec
	path, logs string
}

func newPodFounding(t *testing.T) podFounding {
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, closed.Close())
	spec := hookSpec(t)
	spec.MetricsURLs = []string{"http://" + closed.Addr().String()}
	return podFounding{t, spec, filepath.Join(t.TempDir(), "etcd.yaml"), t.TempDir()}
}

func (f podFounding) ensure(limit time.Duration, change ...func(*member.Config)) error {
	config := f.spec.StaticPod(f.path)
	start := config.Start
	config.Start = func(ctx context.Context, s member.StartSpec) error {
		return errors.Join(start(ctx, s), os.Chtimes(f.path, time.Time{}, time.Now())) // the file gets the virtual time
	}
	config.Exited = podExited(f.path, f.logs)
	for _, apply := range change {
		apply(&config)
	}
	ctx, cancel := context.WithTimeout(f.t.Context(), limit)
	defer cancel()
	_, err := Founding{Name: "m1", PeerURLs: []string{"http://127.0.0.1:2380"}}.Ensure(ctx, config)
	require.Error(f.t, err)
	require.NoError(f.t, hints.Check(err))
	return err
}

// logAfter writes the log of a run of etcd after d, in a pod that is podAge old by then.
func (f podFounding) logAfter(d time.Duration, file, line string, podAge time.Duration) {
	pod := filepath.Join(f.t.TempDir(), "kube-system_etcd-node_1f") // Ensure reads at the same instant, so the pod must appear at once
	time.AfterFunc(d, func() {
		entry := time.Now().Format(time.RFC3339Nano) + " stderr F " + line + "\n"
		assert.NoError(f.t, os.MkdirAll(filepath.Join(pod, "etcd"), 0o700))
		assert.NoError(f.t, os.WriteFile(filepath.Join(pod, "etcd", file), []byte(entry), 0o600))
		assert.NoError(f.t, os.Chtimes(pod, time.Time{}, time.Now().Add(-podAge)))
		assert.NoError(f.t, os.Rename(pod, filepath.Join(f.logs, filepath.Base(pod))))
	})
}

const (
	slowImagePull = podStartsWithin + time.Second
	exitOnPort    = `{"level":"fatal","msg":"discovery failed","error":"listen tcp 127.0.0.1:2380: bind: address already in use"}`
)

func TestEnsureAfterSlowImagePullGivesOnlyAdviceOfExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPodFounding(t)
		f.logAfter(slowImagePull, "1.log", exitOnPort, 0)
		err := f.ensure(time.Minute)
		assert.Regexp(t, "Next: .*choose a free port", err)
		assert.NotContains(t, err.Error(), "kubelet")
	})
}

func TestEnsureThatTimesOutAfterSlowImagePullAdvisesReadingLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPodFounding(t)
		f.logAfter(slowImagePull, "0.log", "starting", 0)
		err := f.ensure(slowImagePull + 5*time.Second) // longer than a pause between two checks
		assert.ErrorContains(t, err, "Next: read etcd's log")
		assert.NotContains(t, err.Error(), "kubelet")
	})
}

func TestEnsureWithExitOfFormerPodAdvisesOnKubeletFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPodFounding(t)
		f.logAfter(time.Second, "7.log", exitOnPort, time.Hour)
		assert.Regexp(t, "Next: restart the kubelet.*choose a free port", f.ensure(time.Minute))
	})
}

// The program has no Logger, so its user sees only the error.
func TestEnsureThatTimesOutNamesMissingCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPodFounding(t)
		pki := t.TempDir()
		f.spec.AdvertiseClientURLs = []string{"https://127.0.0.1:2379"}
		f.spec.ClientTLS = TLS{CertFile: filepath.Join(pki, "mistyped.crt"), KeyFile: filepath.Join(pki, "server.key")}
		err := f.ensure(time.Second)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		assert.ErrorContains(t, err, "mistyped.crt")
	})
}

func TestEnsureAfterStartTimeoutOfSystemdKeepsAdviceOnThatTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := newPodFounding(t).ensure(time.Minute, func(c *member.Config) {
			c.Exited = func(ctx context.Context) *cluster.ExitError {
				hostfile.Warn(ctx, errStartTimeout("etcd.service", "1min 30s"))
				return &cluster.ExitError{Code: 143}
			}
		})
		assert.Regexp(t, "(?s)within its start timeout.*Next: read etcd's log.*TimeoutStartSec=infinity", err)
	})
}
