package manifest

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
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
	"github.com/etcdjoin/etcdjoin/member"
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

func TestMayAddWarnsIfPodMountsSharedParentOfWALDir(t *testing.T) {
	for dir, warns := range map[string]bool{"/var/lib/etcd-wal": true, "/srv/wal/": true, "/var/lib/etcd-wal/wal": false, "/fast/wal": false, "": false} {
		spec := hookSpec(t)
		spec.WALDir = dir
		for name, config := range hosts(t, spec) {
			warned := warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) })
			assert.Equal(t, warns && name == "static pod", strings.Contains(warned, "parent of wal-dir"), "%s: %s", name, dir)
		}
	}
}

// specWithFileInWALDir returns a Spec, and the path of a file with size bytes below its WALDir.
func specWithFileInWALDir(t *testing.T, name string, size int) (spec Spec, file string) {
	spec = hookSpec(t)
	spec.WALDir = filepath.Join(t.TempDir(), "wal")
	file = filepath.Join(spec.WALDir, name)
	createWithSize(t, file, size)
	return spec, file
}

func createWithSize(t *testing.T, file string, size int) {
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, make([]byte, size), 0o600))
}

// beforeRemovalOf returns the context of a check that precedes the removal of the running voter old.
func beforeRemovalOf(ctx context.Context, old cluster.Member) context.Context {
	old.ID = cmp.Or(old.ID, 2)
	return hostfile.With(ctx, func(c *hostfile.CheckCall) { c.RunningVoter = cluster.Seen{Member: old} })
}

func asLearner(m cluster.Member) cluster.Member {
	m.Learner = true
	return m
}

func TestMayAddWarnsAndStartRefusesIfEtcdWouldDeleteDataInWALDir(t *testing.T) {
	for name, size := range map[string]int{"backup.db": 1, "../wal.tmp/backup.db": 1, "backup.tmp": 1, ".history": 1025, "events/0000000000000000-0000000000000000.wal": 1} {
		spec, file := specWithFileInWALDir(t, name, size)
		for form, config := range hosts(t, spec) {
			warned := warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, asLearner(joiner))) })
			assert.Contains(t, warned, file, form)
			assert.ErrorContains(t, config.Start(t.Context(), startOf(twoMembers)), file, form)
			assert.Zero(t, config.HostFile.WrittenFor(), form)
		}
	}
}

func TestMayAddRefusesVoterIfEtcdWouldDeleteDataInWALDir(t *testing.T) {
	spec, file := specWithFileInWALDir(t, "backup.db", 1)
	for form, config := range hosts(t, spec) {
		assert.ErrorContains(t, config.MayAdd(t.Context(), joiner), file, form)
	}
}

func TestStartOnlyWarnsOfDataInWALDirIfMemberIsListedAsVoter(t *testing.T) {
	spec, file := specWithFileInWALDir(t, "backup.db", 1)
	config, start := hosts(t, spec)["config file"], startOf(twoMembers)
	start.Members = []cluster.Member{{ID: 1}, {ID: start.MemberID, Learner: true}}
	assert.ErrorContains(t, config.Start(t.Context(), start), file)
	start.Members[1].Learner = false
	assert.Contains(t, warningsDuring(t, func(ctx context.Context) { assert.NoError(t, config.Start(ctx, start)) }), file)
}

func TestStartAcceptsWALDirIfEtcdWouldDeleteNoData(t *testing.T) {
	for name, size := range map[string]int{
		"empty": 0, ".gitkeep": 1024, "1.tmp": 1, "0-0.wal.broken": 1, "0-0.wal": 1, "../backup.db": 1,
		"../wal.tmp/0000000000000000-0000000000000000.wal": 1, "../wal.tmp.old/backup.db": 1,
	} {
		spec, _ := specWithFileInWALDir(t, name, size)
		assert.NoError(t, hosts(t, spec)["config file"].Start(t.Context(), startOf(twoMembers)), name)
	}
}

// The directory is still empty when it is checked.
func TestNewMemberIsRefusedOnlyIfWALDirWouldHoldItsDatabaseOrConfigFile(t *testing.T) {
	for _, tc := range []struct{ walDir, configFile, deleted string }{
		{"/disk", "/etcd.yaml", "/disk/data/member/snap/db"},
		{"/disk/", "/etcd.yaml", "/disk/data/member/snap/db"},
		{"/disk/data/member", "/etcd.yaml", "/disk/data/member/snap/db"},
		{"/disk/wal", "/disk/wal/etcd.yaml", "/disk/wal/etcd.yaml"},
		{"/disk/wal/", "/disk/wal.tmp/etcd.yaml", "/disk/wal.tmp/etcd.yaml"},
		{"/disk/data/wal", "/disk/data/wal.yaml", ""},
		{"/disk/data/member/wal", "/etcd.yaml", ""},
		{"/disk/dat", "/etcd.yaml", ""},
	} {
		root, spec := t.TempDir(), hookSpec(t)
		spec.DataDir, spec.WALDir = root+"/disk/data", root+tc.walDir
		require.NoError(t, os.MkdirAll(filepath.Dir(root+tc.configFile), 0o700))
		config := spec.ConfigFile(root+tc.configFile, func(context.Context, bool) error { return nil }, nil)
		for _, err := range []error{config.MayAdd(t.Context(), joiner), config.Start(t.Context(), startOf(twoMembers))} {
			if tc.deleted == "" {
				assert.NoError(t, err, tc.walDir)
			} else {
				assert.ErrorContains(t, err, "etcd would delete "+root+tc.deleted, tc.walDir)
			}
		}
	}
}

// hostWithLog returns the hooks of a host that has a log in root/wal.
func hostWithLog(t *testing.T, root, dataDir, configFile string) member.Config {
	spec := hookSpec(t)
	spec.DataDir, spec.WALDir = root+dataDir, root+"/wal"
	createWithSize(t, spec.WALDir+"/0000000000000000-0000000000000000.wal", 1)
	return spec.ConfigFile(root+configFile, func(context.Context, bool) error { return nil }, nil)
}

// The log belongs to the running voter, and is archived after its removal. The other files are archived with it.
func TestRunningVoterIsKeptOnlyIfItsWALDirWouldHoldNewDatabaseOrConfigFile(t *testing.T) {
	for _, tc := range []struct{ dataDir, configFile, deleted string }{
		{"/wal/data", "/etcd.yaml", "/wal/data/member/snap/db"},
		{"/data", "/wal/etcd.yaml", "/wal/etcd.yaml"},
		{"/data", "/etcd.yaml", ""},
	} {
		root := t.TempDir()
		createWithSize(t, root+"/wal/notes", 1)
		err := hostWithLog(t, root, tc.dataDir, tc.configFile).MayAdd(beforeRemovalOf(t.Context(), joiner), asLearner(joiner))
		if tc.deleted == "" {
			assert.NoError(t, err)
		} else {
			assert.ErrorContains(t, err, "etcd would delete "+root+tc.deleted)
		}
	}
}

// The text log would be archived with the old voter's log, so the successor could not open it.
func TestRunningVoterIsKeptIfItsWALDirHoldsTextLog(t *testing.T) {
	for outputs, refused := range map[string]bool{
		"ROOT/wal/etcd.log": true, "stderr,file://ROOT/wal/etcd.log": true, "ROOT/wal.log": false, "stderr": false,
	} {
		root, spec := t.TempDir(), hookSpec(t)
		spec.WALDir, spec.Settings = root+"/wal", map[string]string{"log-outputs": strings.Replace(outputs, "ROOT", root, 1)}
		createWithSize(t, spec.WALDir+"/0000000000000000-0000000000000000.wal", 1)
		t.Chdir(spec.WALDir) // stderr is no file there
		config := spec.ConfigFile(root+"/etcd.yaml", func(context.Context, bool) error { return nil }, nil)
		err := config.MayAdd(beforeRemovalOf(t.Context(), joiner), asLearner(joiner))
		if refused {
			assert.ErrorContains(t, err, "etcd would delete "+root+"/wal/etcd.log", outputs)
		} else {
			assert.NoError(t, err, outputs)
		}
		assert.NoError(t, config.Start(t.Context(), startOf(twoMembers)), "a member with a log keeps the directory: %s", outputs)
	}
}

func TestWALDirIsComparedWithRelativePathsAndLinks(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	require.NoError(t, os.MkdirAll("disk/wal", 0o700))
	require.NoError(t, os.Symlink("disk/wal", "link"))
	require.NoError(t, os.Symlink("disk", "parent"))
	for name, tc := range map[string]struct {
		walDir, dataDir, configFile string
		deletes                     bool
	}{
		"relative config file":         {root + "/disk/wal", root + "/data", "disk/wal/etcd.yaml", true},
		"relative data":                {root + "/disk/wal", "disk/wal/data", "etcd.yaml", true},
		"config file behind link":      {root + "/disk/wal", "data", root + "/link/etcd.yaml", true},
		"data behind link":             {"disk/wal", "link/data", "etcd.yaml", true},
		"log behind link":              {"parent/wal", "disk/wal/data", "etcd.yaml", true},
		"data below link that is lost": {"link", "link/data", "etcd.yaml", true},
		"data in target that is kept":  {"link", "disk/wal/data", "etcd.yaml", false},
		"data beside log":              {root + "/parent/wal", "disk/data", "disk/etcd.yaml", false},
	} {
		spec := hookSpec(t)
		spec.WALDir, spec.DataDir = tc.walDir, tc.dataDir
		err := spec.ConfigFile(tc.configFile, func(context.Context, bool) error { return nil }, nil).MayAdd(t.Context(), joiner)
		if tc.deletes {
			assert.ErrorContains(t, err, "etcd would delete", name)
		} else {
			assert.NoError(t, err, name)
		}
	}
}

func TestListedMemberStartsWithDatabaseAndConfigFileBesideItsLog(t *testing.T) {
	config, listed := hostWithLog(t, t.TempDir(), "/wal/data", "/wal/etcd.yaml"), joiner
	listed.ID = voter.MemberID
	warned := warningsDuring(t, func(ctx context.Context) {
		assert.NoError(t, config.HostFile.Check(ctx, listed))
		assert.NoError(t, config.Start(ctx, startOf(twoMembers)))
	})
	assert.NotContains(t, warned, "would delete")
}

// A running voter is removed first, so a refusal by Start would come too late.
func TestDataInWALDirKeepsRunningVoterAndOnlyWarnsOfListedOne(t *testing.T) {
	spec, file := specWithFileInWALDir(t, "backup.db", 1)
	config, listed := hosts(t, spec)["config file"], joiner
	assert.ErrorContains(t, config.MayAdd(beforeRemovalOf(t.Context(), joiner), asLearner(joiner)), file)
	listed.ID = voter.MemberID
	assert.Contains(t, warningsDuring(t, func(ctx context.Context) { assert.NoError(t, config.HostFile.Check(ctx, listed)) }), file)
}

func TestStartAcceptsSubdirectoryOfWALDirThatHintNames(t *testing.T) {
	spec, _ := specWithFileInWALDir(t, "backup.db", 1)
	assert.ErrorContains(t, hosts(t, spec)["config file"].Start(t.Context(), startOf(twoMembers)), "such as "+spec.WALDir+"/wal,")
	spec.WALDir += "/wal"
	assert.NoError(t, hosts(t, spec)["config file"].Start(t.Context(), startOf(twoMembers)))
}

// etcd removes only the link, and keeps its target.
func TestStartAcceptsWALDirWithLinkToData(t *testing.T) {
	spec, file := specWithFileInWALDir(t, "../backup.db", 1)
	require.NoError(t, os.Mkdir(spec.WALDir, 0o700))
	require.NoError(t, os.Symlink(file, spec.WALDir+"/backup.db"))
	assert.NoError(t, hosts(t, spec)["config file"].Start(t.Context(), startOf(twoMembers)))
}

// The unit's working directory is "/".
func TestRelativeWALDirOfUnitIsCheckedInWorkingDirectoryOfEtcd(t *testing.T) {
	spec, dir := hookSpec(t), filepath.Join(t.TempDir(), "wal")
	spec.WALDir = strings.TrimPrefix(dir, "/")
	start := func() error {
		return spec.Systemd(filepath.Join(t.TempDir(), "etcd.service"), new(systemctl).run).Start(t.Context(), startOf(twoMembers))
	}
	t.Chdir(t.TempDir())
	createWithSize(t, spec.WALDir+"/notes", 1)
	assert.NoError(t, start())
	createWithSize(t, dir+"/backup.db", 1)
	assert.ErrorContains(t, start(), dir+"/backup.db")
}

func TestWorkingDirectoryOfUnitAppliesOnlyToRelativePaths(t *testing.T) {
	dir, err := Spec{workDir: "/srv", DataDir: "/var/lib/etcd", WALDir: "wal"}.dataDirOfUnit()
	require.NoError(t, err)
	assert.Equal(t, DataDir{Dir: "/var/lib/etcd", WALDir: "/srv/wal"}, dir)
}

func TestStartAcceptsWALDirThatWrappedHookHasEmptied(t *testing.T) {
	spec, file := specWithFileInWALDir(t, "notes", 1)
	config := hosts(t, spec)["config file"]
	require.NoError(t, config.MayAdd(t.Context(), asLearner(joiner)))
	require.NoError(t, os.Remove(file))
	assert.NoError(t, config.Start(t.Context(), startOf(twoMembers)))
}

func TestStartOfPodChecksWALDirAtHostPath(t *testing.T) {
	spec, file := specWithFileInWALDir(t, "backup.db", 1)
	spec.Pod.Volumes = []Volume{{Name: "fast", HostPath: filepath.Dir(spec.WALDir), MountPath: "/fast"}}
	spec.WALDir = "/fast/wal"
	err := hosts(t, spec)["static pod"].Start(t.Context(), startOf(twoMembers))
	assert.ErrorContains(t, err, file)
	assert.ErrorContains(t, err, "such as /fast/wal/wal,", "the setting has the container's path")
}

func TestStartOfPodComparesDatabaseWithWALDirAtHostPaths(t *testing.T) {
	spec, disk := hookSpec(t), t.TempDir()
	spec.Pod.Volumes = []Volume{{Name: "fast", HostPath: disk, MountPath: "/fast"}, {Name: "data", HostPath: disk + "/wal/data", MountPath: "/data"}}
	spec.WALDir, spec.DataDir = "/fast/wal", "/data/etcd"
	err := hosts(t, spec)["static pod"].Start(t.Context(), startOf(twoMembers))
	assert.ErrorContains(t, err, "etcd would delete "+disk+"/wal/data/etcd/member/snap/db")
}

func TestFoundingRefusesIfEtcdWouldDeleteDataInWALDir(t *testing.T) {
	spec, file := specWithFileInWALDir(t, "backup.db", 1)
	path := filepath.Join(t.TempDir(), "etcd.yaml")
	host := func(s Spec) member.Config { return s.StaticPod(path) }
	founding := Founding{Name: joiner.Name, PeerURLs: joiner.PeerURLs}
	_, err := founding.Ensure(t.Context(), host(spec))
	assert.ErrorContains(t, err, file)
	assert.NoFileExists(t, path)
}

func TestEnsureAcceptsWALDirThatWrappedHookEmpties(t *testing.T) {
	spec, file := specWithFileInWALDir(t, "notes", 1)
	config := spec.ConfigFile(filepath.Join(t.TempDir(), "etcd.yaml"), func(context.Context, bool) error { return assert.AnError }, nil)
	start := config.Start
	config.Start = func(ctx context.Context, s member.StartSpec) error {
		require.NoError(t, os.Remove(file))
		return start(ctx, s)
	}
	_, err := Founding{Name: joiner.Name, PeerURLs: joiner.PeerURLs}.Ensure(t.Context(), config)
	assert.ErrorIs(t, err, assert.AnError)
}

// A rebuild archives the whole WAL directory.
func TestCheckOfRebuildIgnoresDataInWALDir(t *testing.T) {
	spec, file := specWithFileInWALDir(t, "0-0.wal.bak", 1)
	restorable := hosts(t, spec)["config file"].HostFile.(hostfile.Restorable)
	warned := warningsDuring(t, func(ctx context.Context) {
		_, err := restorable.Installation(ctx, cluster.Member{Name: "a", PeerURLs: []string{"http://127.0.0.1:32380"}})
		assert.NotContains(t, fmt.Sprint(err), file) // another program may use one of the ports
	})
	assert.NotContains(t, warned, file)
}

func TestValidateAcceptsWALDirThatIsUnsetOrInsideDataDir(t *testing.T) {
	for dataDir, walDir := range map[string]string{".": "", "/srv/etcd/": "/srv/etcd/wal/"} {
		spec, err := hookSpec(t).For(startOf(twoMembers))
		require.NoError(t, err)
		spec.DataDir, spec.WALDir = dataDir, walDir
		assert.NoError(t, spec.Validate(), dataDir)
	}
}
