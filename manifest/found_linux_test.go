package manifest

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// The founder's server runs, so sealing would hide the pod's file and stop it.
func TestEnsureKeepsRunningPodOfClusterThatIsInUseAndFailsIfItIsUnsealed(t *testing.T) {
	for _, state := range []string{"new", existing} {
		h := newFounderHost(t, "existing pod")
		path := h.config.HostFile.(*hostFile).path
		pod := strings.NewReplacer("state=new", "state="+state+"\n    - --listen-peer-urls="+joiner.PeerURLs[0],
			"initial-cluster=", "initial-cluster=cp-1=http://10.0.0.11:2380,").Replace(read(t, path))
		require.NoError(t, os.WriteFile(path, []byte(pod), 0o600))
		writeFoundersLog(t, h.spec.DataDir, "")
		defer lockDatabase(t, h.spec)()

		_, err := h.ensure(t.Context())
		require.ErrorIs(t, err, hostfile.ErrNeedsCycle, state)
		assert.ErrorContains(t, err, "Next: call Restart")
		h.config.SkipSeal = true
		_, err = h.ensure(t.Context())
		require.NoError(t, err, state)
		assert.Equal(t, pod, read(t, path))
		assert.NoFileExists(t, stoppingName(path))
	}
}

// The kubelet stops a pod some time after the Stop hook has returned.
func TestFoundingArchivesDataOnlyIfItIsStillUnusedAtExitOfServer(t *testing.T) {
	for used, want := range map[bool]error{false: nil, true: member.ErrForeignData} {
		synctest.Test(t, func(t *testing.T) {
			spec := hookSpec(t)
			writeFoundersLog(t, spec.DataDir, "")
			exit := lockDatabase(t, spec)
			require.NoError(t, os.WriteFile(spec.dataDir().database(), fixture(t, "refused-3.5.16.db.gz"), 0o600))
			require.True(t, neverUsed(t.Context(), spec.dataDir()))
			stop := func(context.Context) error {
				time.AfterFunc(5*time.Second, func() {
					if used {
						assert.NoError(t, os.WriteFile(spec.dataDir().database(), fixture(t, "used-3.5.16.db.gz"), 0o600))
					}
					exit()
				})
				return nil
			}
			err := first.archiveUnused(t.Context(), member.Config{Rejoin: true, Stop: stop, DataDir: spec.dataDir()}, 0, func(string) {})
			require.ErrorIs(t, err, want)
			assert.Equal(t, used, kind(t, spec.dataDir()) != cluster.DataEmpty)
		})
	}
}

// The founder has joined again with SkipSeal, so its rendered file lists another member.
func TestEnsureKeepsRunningPodThatJoinHasLeftUnsealed(t *testing.T) {
	h, start := newFounderHost(t, "static pod"), startOf(twoMembers)
	start.MemberID, start.ClusterID = foundedIDs(joiner.PeerURLs, "")
	require.NoError(t, h.config.Start(t.Context(), start))
	writeFoundersLog(t, h.spec.DataDir, "")
	defer lockDatabase(t, h.spec)()

	_, err := h.ensure(t.Context())
	require.ErrorIs(t, err, hostfile.ErrNeedsCycle)
	assert.Equal(t, twoMembers, h.file().initialCluster)
	assert.NoFileExists(t, stoppingName(h.config.HostFile.(*hostFile).path))
}

func TestRepeatedEnsureWithChangedSpecKeepsFilesOfFounderAndNamesRestart(t *testing.T) {
	for _, form := range []string{"static pod", "config file", "systemd"} {
		h := newFounderHost(t, form)
		_, err := h.ensure(t.Context())
		require.NoError(t, err)
		file := h.config.HostFile.(*hostFile)
		before := read(t, file.path)
		file.original.Settings = map[string]string{"log-level": "debug"}
		file.rendered = file.rendered.withSpec(file.original)
		file.content = file.rendered
		var warned string
		h.config.Observe = func(e member.Event) { warned += e.Text }

		_, err = h.ensure(t.Context())
		require.NoError(t, err, form)
		assert.Equal(t, before, read(t, file.path), form)
		assert.Regexp(t, `\(log-level\).*until you call Restart`, warned, form)
	}
}

func TestFoundingIsRefusedIfPortWithCAServesOtherHostsOnlyWithoutTLS(t *testing.T) {
	const plain, secure, local = "http://10.0.0.12:2379", "https://10.0.0.12:2378", "http://127.0.0.1:2379"
	files := TLS{TrustedCAFile: "/pki/ca.crt", CertFile: "/pki/node.crt", KeyFile: "/pki/node.key"}
	for _, tc := range []struct {
		client, peer TLS
		clientURLs   []string
		open         string
	}{
		{client: files, peer: files, open: first.PeerURLs[0]},
		{client: files, clientURLs: []string{plain}, open: plain},
		{client: files},
		{client: files, clientURLs: []string{secure, local}},
		{client: files, clientURLs: []string{secure, plain}},
		{client: TLS{CertFile: files.CertFile, KeyFile: files.KeyFile}, clientURLs: []string{plain}},
	} {
		spec, path := hookSpec(t), filepath.Join(t.TempDir(), "etcd.yaml")
		spec.ClientTLS, spec.PeerTLS, spec.AdvertiseClientURLs = tc.client, tc.peer, tc.clientURLs
		errStarted := errors.New("started")
		config := spec.ConfigFile(path, func(context.Context, bool) error { return errStarted }, nil)
		config.Observe = func(member.Event) {} // the files are missing
		if _, err := first.Ensure(t.Context(), config); tc.open == "" {
			assert.ErrorIs(t, err, errStarted, tc)
		} else {
			assert.ErrorContains(t, err, "any client could connect at "+tc.open, tc)
			assert.NoFileExists(t, path)
		}
		assert.NoError(t, config.MayAdd(t.Context(), joiner), "a cluster that moves to TLS has such members")
	}
}

// The Spec has the default client port and a metrics port, and the unit has neither.
func TestEnsureChecksFounderOfOtherToolAtClientPortOfItsUnit(t *testing.T) {
	clientPort := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer clientPort.Close()
	spec := hookSpec(t)
	flags := " --name=" + first.Name + " --data-dir=" + spec.DataDir + " --initial-advertise-peer-urls=" + first.PeerURLs[0] +
		" --listen-client-urls=" + clientPort.URL + " --advertise-client-urls=" + clientPort.URL
	unit := unitWithFiles(t, map[string]string{"sample.service": installedUnit("", flags)})
	writeLogOf(t, spec.DataDir, "", first.PeerURLs...)
	defer lockDatabase(t, spec)()
	config := spec.Systemd(unit, (&systemctl{}).run)
	config.Exited, config.Observe = nil, func(member.Event) {}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := first.Ensure(ctx, config)
	require.ErrorIs(t, err, errOtherTool)
	assert.ErrorContains(t, err, "serves, but")
}

// respondsOnce is a client whose endpoint responds only to the first request. It calls before during that request.
type respondsOnce struct {
	cluster.Client
	before func()
}

func (c *respondsOnce) Endpoints(context.Context) ([]cluster.Endpoint, error) {
	if c.before == nil {
		return nil, nil
	}
	c.before()
	c.before = nil
	return []cluster.Endpoint{{URL: "http://10.0.0.1:2379"}}, nil
}

// The first call ends after it has written the file. A server responds while the second call looks for a cluster.
func TestRepeatedEnsureIgnoresRespondingServerOnlyIfItsOwnFounderHasData(t *testing.T) {
	for name, tc := range map[string]struct {
		during func(t *testing.T, spec Spec, token string)
		want   error
	}{
		"the founder has started": {during: func(t *testing.T, spec Spec, token string) { writeFoundersLog(t, spec.DataDir, token) }},
		"the founder creates its log late": {during: func(t *testing.T, spec Spec, token string) {
			t.Cleanup(lockDatabase(t, spec))
			time.AfterFunc(10*time.Second, func() { writeFoundersLog(t, spec.DataDir, token) })
		}},
		"the founder has not started": {want: ErrClusterExists, during: func(*testing.T, Spec, string) {}},
		"the founder exits without a log": {want: ErrClusterExists, during: func(t *testing.T, spec Spec, _ string) {
			time.AfterFunc(10*time.Second, lockDatabase(t, spec))
		}},
		"etcd has started with another token": {want: ErrClusterExists, during: func(t *testing.T, spec Spec, _ string) {
			writeFoundersLog(t, spec.DataDir, "other")
		}},
	} {
		for _, form := range []string{"config file", "existing pod"} {
			t.Run(name+", "+form, func(t *testing.T) {
				h := newFounderHost(t, form)
				start := h.config.Start
				h.config.Start = func(ctx context.Context, s member.StartSpec) error {
					return cmp.Or(start(ctx, s), os.RemoveAll(filepath.Join(h.spec.DataDir, "member")), errStartCalled)
				}
				_, err := h.ensure(t.Context())
				require.ErrorIs(t, err, errStartCalled)
				h.config.Start, h.states = start, nil

				synctest.Test(t, func(t *testing.T) {
					known := &respondsOnce{clustertest.New("http://10.0.0.1:2380"), func() { tc.during(t, h.spec, h.file().token) }}
					founded, err := Founding{Name: joiner.Name, PeerURLs: joiner.PeerURLs, Known: known}.Ensure(t.Context(), h.config)
					require.ErrorIs(t, err, tc.want)
					assert.False(t, founded)
				})
				assert.Equal(t, map[error][]string{nil: {existing}}[tc.want], h.states)
			})
		}
	}
}
