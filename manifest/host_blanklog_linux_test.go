package manifest

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// A callingVoter serves a peer port on loopback, and dials a new member as etcd does.
type callingVoter struct {
	cluster.Member
	server     *httptest.Server
	advertises string
	silent     bool
	responses  map[string]string // by path
	dials      *tls.Config
}

// A newPodHost is the host of a listed learner that has never started. The first voter leads.
type newPodHost struct {
	t        *testing.T
	spec     Spec
	path     string
	own      cluster.Member
	voters   []*callingVoter
	existing bool // the config comes from ExistingPod
	readOwn  func() (cluster.Member, error)
}

func onNewPodHost(t *testing.T, files TLS) *newPodHost {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, free.Close())
	h := &newPodHost{t: t, spec: hookSpec(t), path: filepath.Join(t.TempDir(), "etcd.yaml")}
	require.NoError(t, os.Chmod(h.spec.DataDir, 0o700))
	h.spec.PeerTLS, h.spec.Settings = files, map[string]string{}
	h.spec.AdvertiseClientURLs = []string{"http://127.0.0.1:2379"}
	h.addVoter(files)
	h.addVoter(files)
	scheme, _, _ := strings.Cut(h.voters[0].advertises, ":")
	h.own = cluster.Member{ID: voter.MemberID, Name: "cp-2", PeerURLs: []string{scheme + "://" + free.Addr().String()}, Learner: true}
	h.readOwn = func() (cluster.Member, error) { return cluster.Member{ID: h.own.ID, Learner: true}, nil }
	return h
}

func (h *newPodHost) addVoter(files TLS) {
	v := &callingVoter{responses: map[string]string{"/version": `{"etcdserver":"3.7.3","etcdcluster":"3.7.0"}`, "/downgrade/enabled": "false"}}
	v.server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, v.responses[r.URL.Path])
	}))
	v.server.Config.ErrorLog = log.New(io.Discard, "", 0)
	if files == (TLS{}) {
		v.server.Start()
	} else {
		v.dials = dialsWith(h.t, files)
		v.server.TLS = &tls.Config{Certificates: v.dials.Certificates, ClientAuth: tls.RequireAnyClientCert}
		v.server.StartTLS()
	}
	h.t.Cleanup(v.server.Close)
	id := cluster.ID(len(h.voters) + 1)
	v.advertises = v.server.URL
	v.Member = cluster.Member{ID: id, Name: fmt.Sprint("voter-", id), PeerURLs: []string{v.server.URL}}
	h.voters = append(h.voters, v)
}

func dialsWith(t *testing.T, files TLS) *tls.Config {
	pair, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
	require.NoError(t, err)
	return &tls.Config{Certificates: []tls.Certificate{pair}, InsecureSkipVerify: true}
}

// call dials peerURL until ctx ends, and counts the responses.
func (v *callingVoter) call(ctx context.Context, peerURL string, responses *atomic.Int32) {
	transport := &http.Transport{TLSClientConfig: v.dials, DisableKeepAlives: true}
	for ; ctx.Err() == nil && !v.silent; time.Sleep(10 * time.Millisecond) {
		request, _ := http.NewRequestWithContext(ctx, http.MethodPost, peerURL+"/raft", nil)
		request.Header.Set("X-Server-From", v.ID.String())
		request.Header.Set("X-Etcd-Cluster-ID", voter.ClusterID.String())
		request.Header.Set("X-PeerURLs", v.advertises)
		if response, err := transport.RoundTrip(request); err == nil {
			responses.Add(1)
			_ = response.Body.Close()
		}
	}
}

// start calls the Start hook as a join does, and requires that no voter gets a response.
func (h *newPodHost) start() error {
	config := h.spec.StaticPod(h.path)
	if h.existing {
		var err error
		config, err = ExistingPod(h.path)
		require.NoError(h.t, err)
	}
	start := member.StartSpec{Name: h.own.Name, MemberID: h.own.ID, ClusterID: voter.ClusterID, PeerURLs: h.own.PeerURLs, Members: []cluster.Member{h.own}}
	start.InitialCluster = onlySelf(start)
	learner := &hostfile.NewLearner{Leader: 1, ReadAgain: func(context.Context) (cluster.Member, error) { return h.readOwn() }}
	ctx, cancel := context.WithCancel(h.t.Context())
	var responses atomic.Int32
	var callers sync.WaitGroup
	for _, v := range h.voters {
		start.Members, learner.Voters = append(start.Members, v.Member), append(learner.Voters, v.ID)
		start.InitialCluster += "," + v.Name + "=" + v.PeerURLs[0]
		if !v.Learner {
			callers.Go(func() { v.call(ctx, h.own.PeerURLs[0], &responses) })
		}
	}
	joining := hostfile.With(ctx, func(c *hostfile.Call) { c.KeepsMember = true })
	err := config.Start(hostfile.With(joining, func(c *hostfile.StartCall) { c.NewLearner = learner }), start)
	cancel()
	callers.Wait()
	assert.Zero(h.t, responses.Load(), "a voter exits on some responses")
	return err
}

func (h *newPodHost) pod() hostSettings {
	now, err := location{StaticPod, h.path}.load()
	require.NoError(h.t, err)
	return now
}

// requireStart requires a sealed pod with its blank log, or an unsealed one without a log.
func (h *newPodHost) requireStart(sealed bool) {
	h.t.Helper()
	require.NoError(h.t, h.start())
	require.Equal(h.t, sealed, h.pod().isSealed())
	require.Equal(h.t, h.own.ID, h.pod().memberID)
	require.Equal(h.t, sealed, blankLogIn(h.t.Context(), h.spec.dataDirIn(StaticPod)) == h.own.ID)
}

func (h *newPodHost) patch(old, replacement string) {
	h.spec.Pod.Patch = func(pod []byte) ([]byte, error) {
		require.Contains(h.t, string(pod), old)
		return []byte(strings.Replace(string(pod), old, replacement, 1)), nil
	}
}

// wipe deletes the data, and lists the host under a new ID.
func (h *newPodHost) wipe() {
	require.NoError(h.t, os.RemoveAll(filepath.Join(h.spec.DataDir, "member")))
	h.own.ID++
}

func writeBlankLog(t *testing.T, dir DataDir, clusterID, id cluster.ID) {
	require.NoError(t, datadir.Dir(dir).WriteBlankLog(clusterID, id))
}

func TestPodStartsSealedOnBlankLogOnlyIfEtcdCanCertainlyJoinFromIt(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*newPodHost)
		sealed  bool
	}{
		"ordinary host":             {func(*newPodHost) {}, true},
		"follower is down":          {func(h *newPodHost) { h.voters[1].silent = true; h.voters[1].server.Close() }, true},
		"upgrade of the cluster":    {func(h *newPodHost) { h.voters[0].responses["/version"] = `{"etcdcluster":"3.6.0"}` }, true},
		"room for a second learner": {func(h *newPodHost) { h.voters[1].Learner, h.spec.Settings["max-learners"] = true, "2" }, true},

		"leader does not call":         {func(h *newPodHost) { h.voters[0].silent = true }, false},
		"leader's URL is outdated":     {func(h *newPodHost) { h.voters[0].advertises = h.voters[1].advertises }, false},
		"follower has an unlisted URL": {func(h *newPodHost) { h.voters[1].advertises += "," + h.voters[0].advertises }, false},
		"follower is unreachable":      {func(h *newPodHost) { h.voters[1].server.Close() }, false},
		"URL leads to another program": {func(h *newPodHost) { h.voters[0].responses["/version"] = "<html>" }, false},
		"response is endless": {func(h *newPodHost) {
			h.voters[0].responses["/version"] = strings.Repeat(" ", 1<<20) + `{"etcdcluster":"3.7.0"}`
		}, false},
		"cluster is newer":             {func(h *newPodHost) { h.voters[0].responses["/version"] = `{"etcdcluster":"3.8.0"}` }, false},
		"cluster is being downgraded":  {func(h *newPodHost) { h.voters[0].responses["/downgrade/enabled"] = "true" }, false},
		"no room for a second learner": {func(h *newPodHost) { h.voters[1].Learner = true }, false},
		"member list is unreadable": {func(h *newPodHost) {
			h.readOwn = func() (cluster.Member, error) { return h.own, errors.New("timeout") }
		}, false},
		"image's tag is no release":      {func(h *newPodHost) { h.spec.Pod.Image = "registry.k8s.io/etcd:stable" }, false},
		"separate log":                   {func(h *newPodHost) { h.spec.WALDir = filepath.Join(h.t.TempDir(), "wal") }, false},
		"other users may write the data": {func(h *newPodHost) { require.NoError(h.t, os.Chmod(h.spec.DataDir, 0o770)) }, false},
		"etcd runs as another user":      {func(h *newPodHost) { h.patch("  securityContext:\n", "  securityContext:\n    runAsUser: 4711\n") }, false},
		"init container": {func(h *newPodHost) {
			h.patch("  containers:\n", "  initContainers: [{name: a, image: a}]\n  containers:\n")
		}, false},
		"proxy": {func(h *newPodHost) { h.patch("    image:", "    env: [{name: HTTP_PROXY, value: a}]\n    image:") }, false},
		"release is untested": {func(h *newPodHost) {
			h.spec.Version, h.spec.Pod.Image = version.MustParse("3.8.1"), "registry.k8s.io/etcd:3.8.1"
			h.spec.TreatAs = version.MustParse("3.7.3")
		}, false},
		"volume requires a missing directory": {func(h *newPodHost) {
			h.spec.Pod.Volumes = []Volume{{Name: "etcd-data", HostPath: filepath.Join(h.t.TempDir(), "disk"), MountPath: h.spec.DataDir, Type: "Directory"}}
		}, false},
		"kubelet may run a copy": {func(h *newPodHost) {
			require.NoError(h.t, os.WriteFile(h.path+".bak", []byte(strings.ReplaceAll(apiServerPod, "kube-apiserver", "etcd")), 0o600))
		}, false},
		"peer port is occupied": {func(h *newPodHost) {
			other, err := net.Listen("tcp", strings.TrimPrefix(h.own.PeerURLs[0], "http://"))
			require.NoError(h.t, err)
			h.t.Cleanup(func() { _ = other.Close() })
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := onNewPodHost(t, TLS{})
			tc.prepare(h)
			h.requireStart(tc.sealed)
		})
	}
}

func TestPodStartsOnBlankLogOnlyIfEtcdWouldAcceptVotersCertificates(t *testing.T) {
	set := func(name, value string) func(*newPodHost) {
		return func(h *newPodHost) { h.spec.Settings[name] = value }
	}
	callsFromOtherAddress := func(h *newPodHost) {
		other := selfSignedFiles(h.t, "10.9.9.9", time.Hour)
		h.voters[0].dials, h.spec.PeerTLS.TrustedCAFile = dialsWith(h.t, other), bundleOf(h.t, h.spec.PeerTLS, other)
	}
	for name, tc := range map[string]struct {
		prepare func(*newPodHost)
		sealed  bool
	}{
		"same CA":                 {func(*newPodHost) {}, true},
		"allowed host name":       {set("peer-cert-allowed-hostname", "127.0.0.1"), true},
		"other allowed host name": {set("peer-cert-allowed-hostname", "other.example"), false},
		"other allowed CN":        {set("peer-cert-allowed-cn", "other"), false},
		"revocation list":         {set("peer-crl-file", "/etc/etcd/revoked.crl"), false},
		"other CA":                {func(h *newPodHost) { h.spec.PeerTLS = selfSignedFiles(h.t, "127.0.0.1", time.Hour) }, false},
		"missing key":             {func(h *newPodHost) { h.spec.PeerTLS.KeyFile += ".missing" }, false},
		"caller's other address":  {callsFromOtherAddress, false},
		"address is not verified": {func(h *newPodHost) {
			callsFromOtherAddress(h)
			h.spec.Settings["peer-skip-client-san-verification"] = "true"
		}, true},
		"no common TLS version": {func(h *newPodHost) {
			h.voters[0].dials.MaxVersion, h.spec.Settings["tls-min-version"] = tls.VersionTLS12, "TLS1.3"
		}, false},
		"no common cipher suite": {func(h *newPodHost) {
			h.voters[0].dials.MaxVersion, h.spec.Settings["cipher-suites"] = tls.VersionTLS12, "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
			h.voters[0].dials.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := onNewPodHost(t, selfSignedFiles(t, "127.0.0.1", time.Hour))
			tc.prepare(h)
			h.requireStart(tc.sealed)
		})
	}
}

func TestStartWritesNothingIfLearnerHasRunOrWasPromotedSinceItsDecision(t *testing.T) {
	for _, now := range []cluster.Member{{Name: "cp-2", Learner: true}, {}} {
		h := onNewPodHost(t, TLS{})
		h.readOwn = func() (cluster.Member, error) { return now, nil }
		require.ErrorIs(t, h.start(), member.ErrDataLost)
		assert.NoFileExists(t, h.path)
		assert.Empty(t, names(t, h.spec.DataDir))
	}
}

func TestStartKeepsSealIfOtherCallHasStartedLearnerDuringItsChecks(t *testing.T) {
	h := onNewPodHost(t, TLS{})
	h.readOwn = func() (cluster.Member, error) {
		withData(t, h.spec)
		return cluster.Member{Name: "cp-2"}, nil
	}
	require.NoError(t, h.start())
	assert.True(t, h.pod().isSealed())
	assert.True(t, holdsDataOf(t.Context(), h.spec.dataDir(), h.own.ID))
}

func TestRepeatedStartCompletesSealedPodAfterKillAtEachStep(t *testing.T) {
	for step, leave := range map[string]func(*newPodHost){
		"unfinished log": func(h *newPodHost) {
			require.NoError(h.t, os.MkdirAll(filepath.Join(h.spec.DataDir, "member", "blank-1"), 0o700))
			touch(h.t, filepath.Join(h.spec.DataDir, "member", "blank-1", filepath.Base(someWAL)))
		},
		"log": func(h *newPodHost) { writeBlankLog(h.t, h.spec.dataDir(), voter.ClusterID, h.own.ID) },
		"pod": func(h *newPodHost) { h.requireStart(true) },
	} {
		for _, existing := range []bool{false, true} {
			t.Run(fmt.Sprint(step, " existing=", existing), func(t *testing.T) {
				h := onNewPodHost(t, TLS{})
				if existing { // the unsealed pod of a former member
					h.spec.Pod.Image = "registry.k8s.io/etcd:stable"
					h.requireStart(false)
					require.NoError(t, os.WriteFile(h.path, []byte(strings.Replace(string(h.pod().pod.Data), ":stable", ":3.7.3", 1)), 0o600))
					h.existing = true
					h.wipe()
				}
				leave(h)
				h.requireStart(true)
				first := h.pod().pod.Data
				h.requireStart(true)
				assert.Equal(t, string(first), string(h.pod().pod.Data))
			})
		}
	}
}

// The learner may have acknowledged entries before it published its name.
func TestLearnerWhosePodExistsGetsNoBlankLog(t *testing.T) {
	h := onNewPodHost(t, TLS{})
	h.voters[0].silent = true
	h.requireStart(false)
	h.voters[0].silent = false
	h.requireStart(false)
}

// The commit c4b0e5ca has introduced this record.
func TestRecordOfBlankLogKeepsItsNameAndFormat(t *testing.T) {
	h := onNewPodHost(t, TLS{})
	h.requireStart(true)
	record := filepath.Join(filepath.Dir(h.path), ".etcd.yaml.blank")
	assert.Equal(t, "52aebec6caecf5dc\n", read(t, record))

	require.NoError(t, os.WriteFile(record, []byte("4d\n"), 0o600))
	assert.EqualValues(t, 0x4d, h.spec.StaticPod(h.path).HostFile.AbandonedLog(t.Context()))
}

func TestPodStartsUnsealedIfRecordOfBlankLogCannotBeWritten(t *testing.T) {
	h := onNewPodHost(t, TLS{})
	require.NoError(t, os.MkdirAll(filepath.Join(blankName(h.path), "obstacle"), 0o700))
	h.requireStart(false)
}

func TestStartHookRefusesOtherDirectoryForLearnerOfBlankLog(t *testing.T) {
	h := onNewPodHost(t, TLS{})
	h.requireStart(true)
	pod := read(t, h.path)
	h.spec.DataDir = filepath.Join(t.TempDir(), "other")
	err := h.start()
	require.ErrorIs(t, err, member.ErrDataLost)
	assert.ErrorContains(t, err, "lacks the blank log")
	assert.Equal(t, pod, read(t, h.path))

	h.own.ID++
	require.NoError(t, h.start())
}

func TestWipedNodeBesideAPIServerGetsBlankLogOnlyIfItsPodStaysSame(t *testing.T) {
	h := onNewPodHost(t, TLS{})
	addAPIServer(t, h.path)
	h.requireStart(true)
	pod := string(h.pod().pod.Data)

	h.existing = true
	for range 2 {
		h.wipe()
		h.requireStart(true)
		h.requireStart(true)
		assert.Equal(t, "# "+memberKey+": "+h.own.ID.String()+"\n"+pod, string(h.pod().pod.Data))
	}

	t.Log("Without a blank log, the comment and the annotation name the new member.")
	h.wipe()
	h.voters[0].advertises = h.voters[1].advertises
	h.requireStart(false)
	assert.Equal(t, 2, strings.Count(string(h.pod().pod.Data), h.own.ID.String()))

	t.Log("A Spec renders another pod for each member.")
	h = onNewPodHost(t, TLS{})
	addAPIServer(t, h.path)
	h.requireStart(true)
	h.wipe()
	h.requireStart(false)

	t.Log("The kubelet may still have the pod whose file is gone and whose data is archived.")
	h.wipe()
	require.NoError(t, os.Remove(h.path))
	require.NoError(t, os.Mkdir(filepath.Join(h.spec.DataDir, "member-archived-1"), 0o700))
	h.requireStart(false)
}

func TestStartHookRefusesBlankLogOfOtherMemberOrOfOneThatHasRun(t *testing.T) {
	learner := cluster.Member{ID: voter.MemberID, Learner: true}
	for name, tc := range map[string]struct {
		listed cluster.Member
		inLog  cluster.ID
		want   string
	}{
		"voter":           {cluster.Member{ID: voter.MemberID}, voter.MemberID, "has run, but"},
		"started learner": {cluster.Member{ID: voter.MemberID, Learner: true, ClientURLs: []string{"http://10.0.0.12:2379"}}, voter.MemberID, "has run, but"},
		"no member list":  {cluster.Member{}, voter.MemberID, "has run, but"},
		"other member":    {learner, 7, "has the blank log of member 7"},
	} {
		for kind, configOf := range renderedHosts {
			for _, hasFiles := range []bool{false, true} {
				spec, start := hookSpec(t), startOf("cp-2="+sealedURL)
				runs := 0
				config := configOf(spec, filepath.Join(t.TempDir(), "etcd.yaml"), func(bool) { runs++ })
				if hasFiles {
					require.NoError(t, config.Start(t.Context(), start))
				}
				writeBlankLog(t, spec.dataDir(), voter.ClusterID, tc.inLog)
				start.Members, runs = []cluster.Member{tc.listed}, 0
				ctx := hostfile.With(t.Context(), func(c *hostfile.Call) { c.KeepsMember = true })
				assert.ErrorContains(t, config.Start(ctx, start), tc.want, "%s, %s", name, kind)
				assert.Zero(t, runs, "%s, %s", name, kind)
			}
		}
	}
}

func TestBlankLogBelowMountIsArchivedOnceMemberServes(t *testing.T) {
	v := newCoveredVoter(t, "pod", ".")
	writeBlankLog(t, v.spec.dataDir(), voter.ClusterID, voter.MemberID)
	unmount := v.mount("")
	v.writeCurrentData()
	warned, err := v.join()
	require.NoError(t, err)
	assert.Contains(t, warned, "the old data below the mount at "+v.point+" was archived")
	unmount()
	assert.Equal(t, cluster.DataEmpty, kind(t, v.spec.dataDir()))
}

func TestBlankLogInSpecsDirectoryLeavesVoterOnItsData(t *testing.T) {
	path, spec, start := filepath.Join(t.TempDir(), "etcd.yaml"), hookSpec(t), startOf("cp-2="+sealedURL)
	withData(t, spec)
	require.NoError(t, spec.StaticPod(path).Start(t.Context(), start))
	current := spec.dataDir()
	spec.DataDir = t.TempDir()
	writeBlankLog(t, spec.dataDir(), voter.ClusterID, voter.MemberID)

	config := spec.StaticPod(path)
	assert.Equal(t, current, config.HostFile.KeptData(t.Context(), config.DataDir, start.PeerURLs))
	start.Restart = true
	assert.ErrorContains(t, config.HostFile.CheckRestart(t.Context(), hostfile.StartSpec(start), true), "has an older copy")
	require.NoError(t, config.Start(hostfile.With(t.Context(), func(c *hostfile.Call) { c.KeepsMember = true }), start))
	now, err := location{StaticPod, path}.load()
	require.NoError(t, err)
	assert.Equal(t, current, now.dataDir())
}

func TestBlankLogIsNoDataThatRulesOutUnmountedDisk(t *testing.T) {
	defer func(path string) { datadir.Fstab = path }(datadir.Fstab)
	h := onNewPodHost(t, TLS{})
	h.requireStart(true)
	datadir.Fstab = filepath.Join(t.TempDir(), "fstab")
	require.NoError(t, os.WriteFile(datadir.Fstab, []byte("/dev/null "+h.spec.DataDir+" ext4 defaults\n"), 0o600))
	assert.ErrorContains(t, h.spec.StaticPod(h.path).MayAdd(t.Context(), joiner), "is not mounted")

	h.wipe()
	h.requireStart(false)
}

func TestBlankLogBesideUsedDatabaseIsDamagedAndArchiveKeepsBoth(t *testing.T) {
	v := newCoveredVoter(t, "pod", ".")
	writeBlankLog(t, v.spec.dataDir(), voter.ClusterID, voter.MemberID)
	v.writeDatabase("used-3.5.16.db.gz")
	assert.Equal(t, cluster.DataDamaged, kind(t, v.spec.dataDir()))
	require.NoError(t, v.spec.dataDir().Archive(t.Context()))
	kept, _ := filepath.Glob(filepath.Join(v.spec.DataDir, "member-archived-*", "*", "*"))
	assert.Len(t, kept, 2)
}
