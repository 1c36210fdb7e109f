package manifest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/member"
)

// absentURL has an address that no host has. The check only binds it.
const absentURL = "http://192.0.2.1:2379"

// occupiedURL returns the URL of a listener that stays open until release or the end of the test.
func occupiedURL(t *testing.T) (url string, release func()) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	release = func() { _ = listener.Close() }
	t.Cleanup(release)
	return "http://" + listener.Addr().String(), release
}

// successionHosts returns, for each kind of host, a function that makes its hooks for the same files.
func successionHosts(t *testing.T) map[string]func(Spec) member.Config {
	t.Helper()
	dir := t.TempDir()
	return map[string]func(Spec) member.Config{
		"pod":  func(s Spec) member.Config { return s.StaticPod(dir + "/etcd.yaml") },
		"unit": func(s Spec) member.Config { return s.Systemd(dir+"/sample.service", (&systemctl{}).run) },
		"config file": func(s Spec) member.Config {
			return s.ConfigFile(dir+"/etcd.conf", func(context.Context, bool) error { return nil }, nil)
		},
	}
}

func TestMayAddTriesAddressesBeforeRemovalOfRunningVoter(t *testing.T) {
	level.Need(t, level.Medium)
	peer, _ := occupiedURL(t)
	client, _ := occupiedURL(t)
	metrics, _ := occupiedURL(t)
	other, _ := occupiedURL(t)
	hidden, releaseHidden := occupiedURL(t)
	free, releaseFree := occupiedURL(t)
	releaseHidden()
	releaseFree()
	wildcard, mistyped := strings.Replace(peer, "127.0.0.1", "0.0.0.0", 1), strings.Replace(peer, "127.0.0.1", "192.0.2.1", 1)
	for name, tc := range map[string]struct {
		listensAt, oldURL, newURL string // the old server's peer listener and URL, and the new peer URL
		clientURL                 string // an additional listener of the new server
		refusal, warning          string
	}{
		"same settings":               {listensAt: peer, oldURL: peer, newURL: peer},
		"free port":                   {listensAt: peer, oldURL: peer, newURL: peer, clientURL: free},
		"address of another host":     {listensAt: peer, oldURL: peer, newURL: peer, clientURL: absentURL, refusal: "cannot assign requested address"},
		"port of another program":     {listensAt: peer, oldURL: peer, newURL: peer, clientURL: other, refusal: "address already in use"},
		"peer URL with a wrong port":  {listensAt: peer, oldURL: peer, newURL: free, refusal: "nothing would listen at " + free},
		"peer URL of a proxy":         {listensAt: peer, oldURL: peer, newURL: other, warning: "unless it is forwarded"},
		"old server is forwarded":     {listensAt: peer, oldURL: free, newURL: free, warning: "unless it is forwarded"},
		"wildcard with same address":  {listensAt: wildcard, oldURL: peer, newURL: peer},
		"wildcard with wrong address": {listensAt: wildcard, oldURL: peer, newURL: mistyped, warning: "this host lacks that address"},
		"other network namespace":     {listensAt: hidden, oldURL: hidden, newURL: free, warning: "may be in another network namespace"},
		"no listen address":           {listensAt: absentURL + "0", oldURL: peer, newURL: peer, warning: "none of the listen addresses 192.0.2.1,"},
	} {
		for kind, host := range successionHosts(t) {
			t.Run(name+"/"+kind, func(t *testing.T) {
				spec := hookSpec(t)
				spec.ListenPeerURLs, spec.MetricsURLs, spec.Unit.Program = []string{tc.listensAt}, []string{metrics}, "/bin/true"
				spec.ListenClientURLs, spec.AdvertiseClientURLs = []string{client}, []string{client}
				old := cluster.Member{ID: 2, Name: "m2", PeerURLs: []string{tc.oldURL}, ClientURLs: []string{client}}
				require.NoError(t, host(spec).Start(t.Context(), member.StartSpec{Name: "m2", MemberID: 2, PeerURLs: old.PeerURLs, InitialCluster: "m2=" + tc.oldURL}))
				if tc.clientURL != "" {
					spec.ListenClientURLs = append(spec.ListenClientURLs, tc.clientURL)
				}
				next := cluster.Member{Name: "m2", PeerURLs: []string{tc.newURL}}
				require.NoError(t, host(spec).MayAdd(t.Context(), next), "an ordinary add tries no address")
				var err error
				warned := warningsDuring(t, func(ctx context.Context) {
					err = host(spec).MayAdd(beforeRemovalOf(ctx, old), next)
				})
				if tc.refusal != "" {
					require.ErrorContains(t, err, tc.refusal)
					return
				}
				require.NoError(t, err)
				assert.Contains(t, warned, tc.warning)
				assert.Equal(t, tc.warning == "", warned == "", warned)
			})
		}
	}
}

// This program lacks the address at which the voter is listed.
func TestMissingAddressOfVoterCausesNoWarningOnlyIfItRunsHereWithSameListeners(t *testing.T) {
	const listed = "http://192.0.2.1:2380"
	private, _ := occupiedURL(t)
	free, releaseFree := occupiedURL(t)
	releaseFree()
	for host, tc := range map[string]struct{ listensAt, warning string }{
		"NAT":       {private, "unless it is forwarded"},
		"container": {listed, "none of the listen addresses 192.0.2.1,"},
	} {
		for _, situation := range []string{"runs here", "runs elsewhere", "new listener"} {
			t.Run(host+"/"+situation, func(t *testing.T) {
				spec, config := hookSpec(t), successionHosts(t)["config file"]
				spec.ListenPeerURLs, spec.ListenClientURLs = []string{tc.listensAt}, []string{free}
				old := cluster.Member{ID: voter.MemberID, Name: "m2", PeerURLs: []string{listed}}
				spec.Without = []string{"listen-metrics-urls"}
				require.NoError(t, config(spec).Start(t.Context(), member.StartSpec{Name: "m2", MemberID: old.ID, PeerURLs: old.PeerURLs, InitialCluster: "m2=" + listed}))
				withData(t, spec)
				if situation != "runs elsewhere" {
					t.Cleanup(lockDatabase(t, spec))
				}
				if situation == "new listener" {
					spec.ListenClientURLs = []string{strings.Replace(free, "127.0.0.1", "127.0.0.2", 1)}
				}
				warned := warningsDuring(t, func(ctx context.Context) {
					require.NoError(t, config(spec).MayAdd(beforeRemovalOf(ctx, old), cluster.Member{Name: "m2", PeerURLs: old.PeerURLs}))
				})
				assert.Equal(t, situation != "runs here", strings.Contains(warned, tc.warning), warned)
			})
		}
	}
}

func TestMayAddRefusesUnusableKeyOnlyIfNothingCanWriteIt(t *testing.T) {
	level.Need(t, level.Medium)
	good, other := selfSignedFiles(t, "127.0.0.1", time.Hour), selfSignedFiles(t, "10.0.0.9", time.Hour)
	missing := TLS{CertFile: good.CertFile, KeyFile: good.KeyFile + "x"}
	url, _ := occupiedURL(t)
	url = "https" + url[len("http"):]
	flags := func(files TLS) string {
		return " --name=m2 --data-dir=" + t.TempDir() + " --listen-peer-urls=" + url + " --initial-advertise-peer-urls=" + url +
			" --listen-client-urls=unix://client:0 --advertise-client-urls=unix://client:0 --peer-cert-file=" + files.CertFile + " --peer-key-file=" + files.KeyFile
	}
	unit := func(files TLS, option, program string) member.Config {
		path := unitWithFiles(t, map[string]string{"etcd": program, "sample.service": "[Service]\n" + option + "\nExecStart=DIR/etcd" + flags(files) + "\n"})
		require.NoError(t, os.Chmod(filepath.Join(filepath.Dir(path), "etcd"), 0o700))
		config, err := ExistingUnit(t.Context(), path, (&systemctl{}).run)
		require.NoError(t, err)
		return config
	}
	pod := func(files TLS, more string) member.Config {
		spec := hookSpec(t)
		spec.PeerTLS = files
		spec.ListenClientURLs, spec.AdvertiseClientURLs = []string{"unix://client:0"}, []string{"unix://client:0"}
		path := filepath.Join(t.TempDir(), "etcd.yaml")
		require.NoError(t, spec.StaticPod(path).Start(t.Context(), member.StartSpec{Name: "m2", MemberID: 2, PeerURLs: []string{url}, InitialCluster: "m2=" + url}))
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, append(data, more...), 0o600))
		config, err := ExistingPod(path)
		require.NoError(t, err)
		return config
	}
	for name, tc := range map[string]struct {
		config  member.Config
		refusal string
	}{
		"usable key":             {config: unit(good, "", "")},
		"missing key":            {config: unit(missing, "", ""), refusal: "no such file"},
		"key of another":         {config: unit(TLS{CertFile: good.CertFile, KeyFile: other.KeyFile}, "", ""), refusal: "does not match"},
		"other address":          {config: unit(other, "", "")},
		"no directory is seen":   {config: unit(TLS{CertFile: good.CertFile + "x/cert", KeyFile: good.CertFile + "x/key"}, "", "")},
		"ExecStartPre":           {config: unit(missing, "ExecStartPre=/bin/true", "")},
		"required service":       {config: unit(missing, "[Unit]\nRequires=a.target certs.service\nRequires=\n[Service]", "")},
		"wanted service":         {config: unit(missing, "[Unit]\nWants=certs.service\n[Service]", "")},
		"required mount":         {config: unit(missing, "[Unit]\nRequiresMountsFor="+filepath.Dir(good.KeyFile)+"\n[Service]", "")},
		"other mount":            {config: unit(missing, "[Unit]\nRequiresMountsFor=/other\n[Service]", ""), refusal: "no such file"},
		"required target":        {config: unit(missing, "[Unit]\nRequires=a.target\nAfter=b.service\n[Service]", ""), refusal: "no such file"},
		"script":                 {config: unit(missing, "", "#!/bin/sh\n")},
		"pod with a missing key": {config: pod(missing, ""), refusal: "no such file"},
		"init container":         {config: pod(missing, "  initContainers:\n  - {name: keys, image: keys}\n")},
	} {
		t.Run(name, func(t *testing.T) {
			next := cluster.Member{Name: "m2", PeerURLs: []string{url}}
			beforeRemoval := beforeRemovalOf(t.Context(), cluster.Member{ID: 2, PeerURLs: next.PeerURLs})
			require.NoError(t, tc.config.MayAdd(beforeRemoval, next), "a wrapped Start may write the key")
			require.NoError(t, tc.config.MayAdd(asCommand(t.Context()), next), "an ordinary add costs no voter")
			if err := tc.config.MayAdd(asCommand(beforeRemoval), next); tc.refusal == "" {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, tc.refusal)
			}
		})
	}
}

func TestMayAddRefusesSuccessionIfPeerCertificateHasOnlyFormerAddress(t *testing.T) {
	spec := hookSpec(t)
	spec.PeerTLS = selfSignedFiles(t, "10.0.0.9", time.Hour)
	listen, release := occupiedURL(t)
	release()
	spec.ListenPeerURLs, spec.ListenClientURLs, spec.AdvertiseClientURLs = []string{"https" + listen[len("http"):]}, []string{"unix://client:0"}, []string{"unix://client:0"}
	config, next := spec.StaticPod(filepath.Join(t.TempDir(), "etcd.yaml")), cluster.Member{Name: "m2", PeerURLs: []string{"https://m2.example:2380"}}
	mayReplace := func(formerURL string) error {
		return config.MayAdd(asCommand(beforeRemovalOf(t.Context(), cluster.Member{ID: 2, PeerURLs: []string{formerURL}})), next)
	}
	require.ErrorContains(t, mayReplace("https://10.0.0.9:2380"), "lacks the address of https://m2.example:2380")
	assert.NoError(t, mayReplace("https://proxy.example:2380"))
	assert.NoError(t, mayReplace("http://10.0.0.8:2380"))
}

func TestMayAddRefusesSuccessionIfDataCannotBeArchived(t *testing.T) {
	spec := hookSpec(t)
	elsewhere := dirWithFiles(t, map[string][]byte{"wal/0000000000000000-0000000000000000.wal": nil})
	require.NoError(t, os.MkdirAll(spec.DataDir, 0o700))
	require.NoError(t, os.Symlink(elsewhere, filepath.Join(spec.DataDir, "member")))
	peer, _ := occupiedURL(t)
	config, next := successionHosts(t)["config file"](spec), cluster.Member{Name: "m2", PeerURLs: []string{peer}}
	var err error
	warned := warningsDuring(t, func(ctx context.Context) {
		err = config.MayAdd(beforeRemovalOf(ctx, next), next)
	})
	require.NoError(t, err, "the caller may have replaced DataDir")
	assert.Contains(t, warned, "symbolic link")
	assert.ErrorContains(t, config.MayAdd(asCommand(beforeRemovalOf(t.Context(), next)), next), "symbolic link")
}

// The program runs in a sandbox that shows etcd's data read-only.
func TestSuccessionOnReadOnlyDataIsRefusedByCommandAndCausesWarningInLibrary(t *testing.T) {
	spec := hookSpec(t)
	spec.DataDir = tmpfs(t)
	withData(t, spec)
	peer, _ := occupiedURL(t)
	config, next := successionHosts(t)["config file"](spec), cluster.Member{Name: "m2", PeerURLs: []string{peer}}
	require.NoError(t, config.MayAdd(asCommand(beforeRemovalOf(t.Context(), next)), next))

	require.NoError(t, syscall.Mount("", spec.DataDir, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	warned := warningsDuring(t, func(ctx context.Context) { assert.NoError(t, config.MayAdd(beforeRemovalOf(ctx, next), next)) })
	assert.Contains(t, warned, "read-only file system")
	assert.ErrorIs(t, config.MayAdd(asCommand(beforeRemovalOf(t.Context(), next)), next), syscall.EROFS)
}

func TestMayAddRefusesSuccessionOnlyIfHiddenDataOfOldVoterSurvives(t *testing.T) {
	level.Need(t, level.Medium)
	const image = "MountImages=/a.raw:"
	peer, _ := occupiedURL(t)
	free, release := occupiedURL(t)
	release()
	for name, tc := range map[string]struct {
		option, inFile, oldURL string
		refused                bool
	}{
		"in place":                   {image, peer, peer, true},
		"new host":                   {image, free, peer, false},
		"new host with copied files": {image, free, free, false},
	} {
		t.Run(name, func(t *testing.T) {
			spec, run := hookSpec(t), (&systemctl{}).run
			spec.ListenPeerURLs, spec.MetricsURLs = []string{tc.inFile}, []string{"http://127.0.0.1:1"}
			spec.ListenClientURLs, spec.AdvertiseClientURLs = []string{"unix://client:0"}, []string{"unix://client:0"}
			unit := unitWithFiles(t, map[string]string{"sample.service.d/a.conf": "[Service]\n" + tc.option + spec.DataDir})
			old, next := cluster.Member{ID: 2, PeerURLs: []string{tc.oldURL}}, cluster.Member{Name: "m2", PeerURLs: []string{tc.inFile}}
			rendered := spec.Systemd(unit, run)
			start := member.StartSpec{Name: "m2", MemberID: 3, PeerURLs: next.PeerURLs, InitialCluster: "m2=" + tc.inFile}
			require.NoError(t, rendered.Start(t.Context(), start))
			edited, err := ExistingUnit(t.Context(), unit, run)
			require.NoError(t, err)
			withSlash := spec
			withSlash.DataDir += "/"
			for _, config := range []member.Config{rendered, edited, withSlash.Systemd(unit, run)} {
				warned := warningsDuring(t, func(ctx context.Context) {
					err = config.MayAdd(beforeRemovalOf(ctx, old), next)
				})
				require.NoError(t, err)
				assert.Equal(t, tc.refused, strings.Contains(warned, "would start on the data"), warned)
				err = config.MayAdd(asCommand(beforeRemovalOf(t.Context(), old)), next)
				assert.Equal(t, tc.refused, err != nil, err)
			}
		})
	}
}

func asCommand(ctx context.Context) context.Context {
	return hostfile.With(ctx, func(c *hostfile.CheckCall) { c.Unwrapped = true })
}

func TestRunningVoterIsKeptIfListenURLsOverlap(t *testing.T) {
	free, release := occupiedURL(t)
	release()
	port := strings.TrimPrefix(free, "http://127.0.0.1")
	for name, tc := range map[string]struct {
		clients, metrics string // the URLs without their common port
		reusesPort       bool
		overlaps         bool
	}{
		"wildcard and loopback":   {clients: "http://0.0.0.0,http://127.0.0.1", overlaps: true},
		"wildcard and IPv6":       {clients: "http://[::1],http://0.0.0.0", overlaps: true},
		"localhost and 127.0.0.1": {clients: "http://localhost,http://127.0.0.1", overlaps: true},
		"metrics on client port":  {clients: "http://127.0.0.1", metrics: "http://127.0.0.1", overlaps: true},
		"two addresses":           {clients: "http://localhost,http://[::1]", metrics: "http://127.0.0.2"},
		"both schemes":            {clients: "http://127.0.0.1,https://127.0.0.1"},
		"Unix socket":             {clients: "http://0.0.0.0,unix://localhost"},
		"reused port":             {clients: "http://0.0.0.0,http://127.0.0.1", reusesPort: true},
	} {
		withPort := func(urls string) []string {
			return mapped(setting.SplitList(urls), func(u string) string { return u + port })
		}
		spec := hookSpec(t)
		spec.ListenClientURLs, spec.MetricsURLs, spec.ClientTLS.Auto = withPort(tc.clients), withPort(tc.metrics), true
		spec.Settings = map[string]string{"socket-reuse-port": strconv.FormatBool(tc.reusesPort)}
		config := successionHosts(t)["config file"](spec)
		warned := warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner), name) })
		assert.Equal(t, tc.overlaps, strings.Contains(warned, "overlaps"), "%s: %s", name, warned)
		err := config.MayAdd(beforeRemovalOf(t.Context(), joiner), joiner)
		assert.Equal(t, tc.overlaps, err != nil && strings.Contains(err.Error(), "overlaps"), "%s: %v", name, err)
	}
}

// Only for clients does etcd serve http and https on one listener.
func TestRunningVoterIsKeptIfOtherListenersThanThoseForClientsOverlap(t *testing.T) {
	free, release := occupiedURL(t)
	release()
	bothSchemes, wildcard := []string{free, strings.Replace(free, "http:", "https:", 1)}, strings.Replace(free, "127.0.0.1", "0.0.0.0", 1)
	for name, change := range map[string]func(*Spec){
		"listen-peer-urls":    func(s *Spec) { s.ListenPeerURLs = bothSchemes },
		"listen-metrics-urls": func(s *Spec) { s.MetricsURLs = bothSchemes },
		"listen-client-http-urls": func(s *Spec) {
			s.ListenClientURLs, s.Settings = []string{free}, map[string]string{"listen-client-http-urls": wildcard}
		},
	} {
		spec := hookSpec(t)
		spec.ClientTLS.Auto, spec.PeerTLS.Auto = true, true
		change(&spec)
		running := cluster.Seen{ID: 2, Status: cluster.Status{Version: "3.7.5"}}
		ctx := hostfile.With(asCommand(t.Context()), func(c *hostfile.CheckCall) { c.RunningVoter = running })
		assert.ErrorContains(t, successionHosts(t)["config file"](spec).MayAdd(ctx, joiner), name+" overlaps")
	}
}

func TestMayAddRefusesSuccessionOnlyIfDiskLacksRoomForSmallestDatabase(t *testing.T) {
	spec := hookSpec(t)
	free, _, err := spec.dataDir().FreeSpace(t.Context())
	require.NoError(t, err)
	peer, _ := occupiedURL(t)
	config, next := successionHosts(t)["config file"](spec), cluster.Member{Name: "m2", PeerURLs: []string{peer}}
	beside := func(ctx context.Context, sizes ...int64) context.Context {
		return hostfile.With(beforeRemovalOf(ctx, next), func(c *hostfile.CheckCall) {
			c.RemainingVoters = mapped(sizes, func(size int64) cluster.Seen { return cluster.Seen{Status: cluster.Status{DBSize: size}} })
		})
	}
	const noRoom = "the smallest database of the other voters has"
	assert.ErrorContains(t, config.MayAdd(asCommand(beside(t.Context(), 2*free, 3*free)), next), noRoom)
	assert.NoError(t, config.MayAdd(asCommand(beside(t.Context(), 2*free, 1<<20)), next), "one voter was defragmented")
	warned := warningsDuring(t, func(ctx context.Context) {
		assert.NoError(t, config.MayAdd(beside(ctx, 2*free), next), "a wrapped hook may delete the archive")
	})
	assert.Contains(t, warned, noRoom)
}

func TestMayAddRefusesSuccessionOnlyIfKeyAndUsagesOfPeerCertificateCannotWork(t *testing.T) {
	const server, client = x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth
	issue := func(curve elliptic.Curve, usages ...x509.ExtKeyUsage) TLS {
		key, err := ecdsa.GenerateKey(curve, rand.Reader)
		require.NoError(t, err)
		return selfSignedWith(t, key, "127.0.0.1", time.Hour, usages...)
	}
	dialsWith := func(files, dialling TLS) TLS {
		files.ClientCertFile, files.ClientKeyFile = dialling.CertFile, dialling.KeyFile
		return files
	}
	for name, tc := range map[string]struct {
		files   TLS
		refusal string
	}{
		"both usages":           {issue(elliptic.P256(), server, client), ""},
		"no usages":             {issue(elliptic.P521()), ""},
		"one for each side":     {dialsWith(issue(elliptic.P384(), server), issue(elliptic.P256(), client)), ""},
		"only clientAuth":       {issue(elliptic.P256(), client), "lacks the key usage serverAuth"},
		"P-224":                 {issue(elliptic.P224(), server, client), "has a P-224 key"},
		"P-224 for the dialler": {dialsWith(issue(elliptic.P256()), issue(elliptic.P224())), "has a P-224 key"},
	} {
		listen, release := occupiedURL(t)
		release()
		spec, next := hookSpec(t), cluster.Member{Name: "m2", PeerURLs: []string{"https" + listen[len("http"):]}}
		spec.PeerTLS, spec.ListenClientURLs, spec.AdvertiseClientURLs = tc.files, []string{"unix://client:0"}, []string{"unix://client:0"}
		err := spec.StaticPod(filepath.Join(t.TempDir(), "etcd.yaml")).MayAdd(asCommand(beforeRemovalOf(t.Context(), next)), next)
		if tc.refusal == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, tc.refusal, name)
		}
	}
}
