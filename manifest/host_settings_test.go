package manifest

import (
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/tests/certs"
)

// warningsDuring returns the warnings that a hook emits.
func warningsDuring(t *testing.T, call func(context.Context)) (all string) {
	t.Helper()
	ctx, flush := hostfile.WithWarnings(t.Context(), func(warning error) { all += warning.Error() + "\n" })
	call(ctx)
	flush()
	return all
}

func TestStaticPodInspectsDataAtHostPath(t *testing.T) {
	spec, path := hookSpec(t), filepath.Join(t.TempDir(), "etcd.yaml")
	disk := spec.DataDir
	spec.DataDir, spec.WALDir = "/data/etcd", "/data/wal"
	spec.Pod.Volumes = []Volume{{Name: "disk", HostPath: disk, MountPath: "/data"}}
	for want, patch := range map[string]func([]byte) ([]byte, error){disk: nil, disk + "/sub": replacing("mountPath: /data\n", "mountPath: /data\n      subPath: sub\n")} {
		spec.Pod.Patch = patch
		config := spec.StaticPod(path)
		assert.Equal(t, DataDir{Dir: want + "/etcd", WALDir: want + "/wal"}, config.DataDir)
		require.NoError(t, config.Start(t.Context(), startOf(twoMembers)))
		edited, err := ExistingPod(path)
		require.NoError(t, err)
		assert.Equal(t, config.DataDir, edited.DataDir)
	}
}

func TestMayAddRefusesVolumeAtWALDir(t *testing.T) {
	spec := hookSpec(t)
	spec.WALDir = "/fast/etcd/wal"
	require.NoError(t, hosts(t, spec)["static pod"].MayAdd(t.Context(), joiner))
	spec.Pod.Volumes = []Volume{{Name: "fast", HostPath: spec.WALDir}}
	require.ErrorContains(t, hosts(t, spec)["static pod"].MayAdd(t.Context(), joiner), "inside the volume")
}

func TestEditStartChangesPodOnlyForNewMemberID(t *testing.T) {
	for _, metadata := range []string{"", "metadata:\n", "metadata:\n  name: etcd\n", "metadata: {annotations: {a.b/c: d}}\n", "metadata:\n  annotations:\n  name: etcd\n"} {
		spec, path := hookSpec(t), filepath.Join(t.TempDir(), "etcd.yaml")
		text := "apiVersion: v1\nkind: Pod\n" + metadata + "spec:\n  containers:\n  - command: [etcd, --data-dir=" + spec.DataDir + "]\n" +
			"    startupProbe: {httpGet: {path: /readyz, port: 2381}, failureThreshold: 24}\n"
		start := startOf(twoMembers)
		old, err := Edit(StaticPod, "", []byte(text), Identity(start))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, old, 0o600))
		withData(t, spec)
		edit := func(ctx context.Context) { require.NoError(t, EditStart(StaticPod, path, nil)(ctx, start)) }
		assert.NotContains(t, warningsDuring(t, edit), "after about")
		assert.Equal(t, string(old), read(t, path))
		for _, start.MemberID = range []cluster.ID{0x1234, 0xabc, 0x12e4} {
			assert.Contains(t, warningsDuring(t, edit), "after about 240 s")
			now, err := location{StaticPod, path}.load()
			require.NoError(t, err)
			assert.Equal(t, start.MemberID.String(), now.spec.Pod.Annotations[memberKey], metadata)
		}
	}
}

func TestDefaultListenURLsDoNotCollideWithAdvertisedOnes(t *testing.T) {
	for _, u := range []string{"http://localhost:2379", "http://0.0.0.0:2379", "http://[::]:2379"} {
		assert.Equal(t, []string{u}, Spec{AdvertiseClientURLs: []string{u}}.withDefaults().ListenClientURLs)
	}
}

func selfSignedFiles(t *testing.T, address string, validFor time.Duration) TLS {
	t.Helper()
	_, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	return selfSignedWith(t, private, address, validFor)
}

func selfSignedWith(t *testing.T, private crypto.Signer, address string, validFor time.Duration, usages ...x509.ExtKeyUsage) TLS {
	t.Helper()
	template := &x509.Certificate{NotBefore: time.Now().Add(-48 * time.Hour), NotAfter: time.Now().Add(validFor), IPAddresses: []net.IP{net.ParseIP(address)}}
	template.ExtKeyUsage = usages
	pair, err := certs.IssueFor(private, template, tls.Certificate{})
	require.NoError(t, err)
	dir := dirWithFiles(t, map[string][]byte{"cert": pair.CertPEM, "key": pair.KeyPEM})
	return TLS{CertFile: dir + "/cert", KeyFile: dir + "/key", TrustedCAFile: dir + "/cert"}
}

func TestMayAddWarnsOfUnusableTLSFiles(t *testing.T) {
	good, other := selfSignedFiles(t, "10.0.0.12", time.Hour), selfSignedFiles(t, "10.0.0.9", time.Hour)
	for want, files := range map[string]TLS{
		"":                   good,
		"no such file":       {CertFile: good.CertFile + "x", KeyFile: good.KeyFile},
		"does not match":     {CertFile: good.CertFile, KeyFile: other.KeyFile},
		"no PEM certificate": {CertFile: good.CertFile, KeyFile: good.KeyFile, TrustedCAFile: good.KeyFile},
		"expired":            selfSignedFiles(t, "10.0.0.12", -time.Hour),
		"lacks the address":  other,
	} {
		spec := hookSpec(t)
		spec.ClientTLS = files
		for name, config := range hosts(t, spec) {
			warned := warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) })
			assert.Contains(t, warned, want, name)
			assert.Equal(t, want != "", strings.Contains(warned, "-file "), warned)
		}
	}
}

func TestMayAddWarnsIfClientPortHasCAButUsesHTTP(t *testing.T) {
	for clientURL, warns := range map[string]bool{"http://10.0.0.12:2379": true, "https://10.0.0.12:2379": false} {
		spec := hookSpec(t)
		spec.ClientTLS, spec.AdvertiseClientURLs = selfSignedFiles(t, "10.0.0.12", time.Hour), []string{clientURL}
		config := spec.StaticPod(filepath.Join(t.TempDir(), "etcd.yaml"))
		warned := warningsDuring(t, func(ctx context.Context) {
			require.NoError(t, config.MayAdd(ctx, cluster.Member{Name: "m2", PeerURLs: []string{"http://10.0.0.12:2380"}}))
		})
		assert.Equal(t, warns, strings.Contains(warned, "any client"), warned)
	}
}

func TestMayAddWarnsOnlyIfQuotaIsUnsetAndAllVotersHaveLargerOne(t *testing.T) {
	const large, unlimited = 8 << 30, -1
	for name, tc := range map[string]struct {
		own    string
		voters []int64
		warns  bool
	}{
		"larger quotas":       {"", []int64{large, unlimited}, true},
		"0 means the default": {"0", []int64{large, large}, true},
		"one default quota":   {"", []int64{large, 2 << 30}, false},
		"no reported quota":   {"", nil, false},
		"an explicit default": {"2147483648", []int64{large, large}, false},
	} {
		spec := hookSpec(t)
		if tc.own != "" {
			spec.Settings = map[string]string{"quota-backend-bytes": tc.own}
		}
		warned := warningsDuring(t, func(ctx context.Context) {
			ctx = hostfile.With(ctx, func(c *hostfile.CheckCall) { c.Quotas = func(context.Context) []int64 { return tc.voters } })
			assert.NoError(t, spec.StaticPod(filepath.Join(t.TempDir(), "etcd.yaml")).MayAdd(ctx, joiner), name)
		})
		assert.Equal(t, tc.warns, strings.Contains(warned, "set quota-backend-bytes to 8589934592"), name)
	}
}
