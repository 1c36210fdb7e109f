package manifest

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// unusedData is the data of a cluster that a package has started.
type unusedData struct{}

var errArchived = errors.New("archived")

func (unusedData) Archive(context.Context) error { return errArchived }
func (unusedData) Inspect(context.Context) (cluster.DataInfo, error) {
	return cluster.DataInfo{Kind: cluster.DataMember, MemberID: 1, ClusterID: 2}, nil
}

func (unusedData) History(context.Context) (cluster.DataHistory, error) {
	return cluster.DataHistory{NeverUsed: true}, nil
}

func TestEnsureStopsUnusedServerWithStopMember(t *testing.T) {
	dir := dirWithFiles(t, map[string][]byte{"etcd.yaml": []byte(handWrittenFiles(t.TempDir())[StaticPod])})
	config, err := ExistingPod(filepath.Join(dir, "etcd.yaml"))
	require.NoError(t, err)
	founding := Founding{Name: joiner.Name, PeerURLs: joiner.PeerURLs}
	config.DataDir, config.Rejoin, config.Stop = unusedData{}, true, nil
	_, err = founding.Ensure(t.Context(), config)
	require.ErrorContains(t, err, "Next: set Config.StopMember")

	for _, config.Stop = range []func(context.Context) error{nil, func(context.Context) error { return errors.New("Stop was called") }} {
		var stopped []member.StartSpec
		config.StopMember = func(_ context.Context, spec member.StartSpec) error { stopped = append(stopped, spec); return nil }
		_, err = founding.Ensure(t.Context(), config)
		require.ErrorIs(t, err, errArchived)
		assert.Equal(t, []member.StartSpec{{Name: joiner.Name, PeerURLs: joiner.PeerURLs, MemberID: 1, ClusterID: 2}}, stopped)
	}
}

func TestEnsureChecksFounderWithIPv6AddressOnIPv6Loopback(t *testing.T) {
	spec := Spec{Version: hookSpec(t).Version, DataDir: t.TempDir()}
	config := spec.ConfigFile(filepath.Join(t.TempDir(), "etcd.yaml"), func(context.Context, bool) error { return nil }, nil)
	founding := Founding{Name: "m1", PeerURLs: []string{"http://[2001:db8::1]:2380"}}
	next, err := founding.nextStart(t.Context(), config, config.HostFile.(*hostFile))
	require.NoError(t, err)
	assert.Equal(t, "http://[::1]:2381", next.config.MetricsURL)
}

// packageHost runs the cluster of one that a package has started. It records what Ensure does to it.
type packageHost struct {
	config member.Config
	path   string // of the pod's file
	data   cluster.DataInfo
	used   bool

	duringChecks, duringStop        func()
	inspectErr, historyErr, stopErr error

	actions []string
	started member.StartSpec
}

func (h *packageHost) write() { h.used = true }

func (h *packageHost) Inspect(context.Context) (cluster.DataInfo, error) { return h.data, h.inspectErr }

func (h *packageHost) History(context.Context) (cluster.DataHistory, error) {
	return cluster.DataHistory{NeverUsed: h.data.Kind == cluster.DataMember && !h.used}, h.historyErr
}

func (h *packageHost) Archive(context.Context) error {
	h.actions = append(h.actions, "archive")
	h.data = cluster.DataInfo{Kind: cluster.DataEmpty}
	return nil
}

// Pending is called just before the hosts of Founding.Known are contacted, which can take seconds.
func (h *packageHost) Pending(context.Context) (bool, error) {
	h.duringChecks()
	return false, nil
}

var errStartCalled = errors.New("the Start hook was called")

// newPackageHost returns a host with Rejoin, on which Ensure ends at the first start.
func newPackageHost(t *testing.T) *packageHost {
	h := &packageHost{duringChecks: func() {}, duringStop: func() {}}
	h.data = cluster.DataInfo{Kind: cluster.DataMember, MemberID: 1, ClusterID: clusterIDOf(1),
		Members: []cluster.Member{{ID: 1, Name: "default", PeerURLs: []string{"http://localhost:2380"}}}}
	h.path = filepath.Join(dirWithFiles(t, map[string][]byte{"etcd.yaml": []byte(handWrittenFiles(t.TempDir())[StaticPod])}), "etcd.yaml")
	pod, err := ExistingPod(h.path)
	require.NoError(t, err)
	h.config = pod
	h.config.DataDir, h.config.Rejoin = h, true
	h.config.Stop = func(context.Context) error {
		h.actions = append(h.actions, "stop")
		h.duringStop()
		return h.stopErr
	}
	h.config.Start = func(ctx context.Context, start member.StartSpec) error {
		h.actions = append(h.actions, "start")
		h.started = start
		return cmp.Or(pod.Start(ctx, start), errStartCalled)
	}
	return h
}

func (h *packageHost) ensure(ctx context.Context) error {
	_, err := Founding{Name: joiner.Name, PeerURLs: joiner.PeerURLs, Pending: h}.Ensure(ctx, h.config)
	return err
}

func TestEnsureArchivesOnlyUnusedDataOfStoppedServer(t *testing.T) {
	wipe := func(h *packageHost) { h.data = cluster.DataInfo{Kind: cluster.DataEmpty} }
	for name, tc := range map[string]struct {
		change    func(*packageHost)
		wasMember bool // the file has the state "existing"
		actions   string
		want      error
	}{
		"never used":             {actions: "stop archive start", want: errStartCalled},
		"empty":                  {change: wipe, actions: "start", want: errStartCalled},
		"without Rejoin":         {change: func(h *packageHost) { h.config.Rejoin = false }, want: member.ErrForeignData},
		"used":                   {change: (*packageHost).write, want: member.ErrForeignData},
		"used during the checks": {change: func(h *packageHost) { h.duringChecks = h.write }, want: member.ErrForeignData},
		"used during the stop":   {change: func(h *packageHost) { h.duringStop = h.write }, actions: "stop", want: member.ErrForeignData},
		"damaged":                {change: func(h *packageHost) { h.data = cluster.DataInfo{Kind: cluster.DataDamaged} }, want: member.ErrDataDamaged},
		"unreadable":             {change: func(h *packageHost) { h.inspectErr = assert.AnError }, want: assert.AnError},
		"unreadable history":     {change: func(h *packageHost) { h.historyErr = assert.AnError }, want: member.ErrForeignData},
		"no history":             {change: func(h *packageHost) { h.config.DataDir = struct{ member.DataDir }{h} }, want: member.ErrForeignData},
		"the stop fails":         {change: func(h *packageHost) { h.stopErr = assert.AnError }, actions: "stop", want: assert.AnError},
		"a wiped member":         {change: wipe, wasMember: true, want: member.ErrDataLost},
		"a reinstalled member":   {wasMember: true, want: member.ErrDataLost},
		"unreadable after the checks": {want: assert.AnError, change: func(h *packageHost) {
			h.duringChecks = func() { h.data, h.inspectErr = cluster.DataInfo{}, assert.AnError }
		}},
		"the peer URL of another member": {want: member.ErrForeignData, change: func(h *packageHost) {
			h.used, h.data.Members = true, append(h.data.Members, cluster.Member{ID: 2, PeerURLs: joiner.PeerURLs})
		}},
		"a member that has joined": {want: member.ErrForeignData, change: func(h *packageHost) {
			h.used, h.data.ClusterID, h.data.Members[0].PeerURLs = true, clusterIDOf(2), joiner.PeerURLs
		}},
		"founded by another program": {actions: "start", want: errStartCalled, change: func(h *packageHost) {
			h.used, h.data.Members[0].PeerURLs = true, joiner.PeerURLs
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPackageHost(t)
			if tc.change != nil {
				tc.change(h)
			}
			if tc.wasMember {
				require.NoError(t, os.WriteFile(h.path, []byte(strings.Replace(read(t, h.path), "state=new", "state=existing", 1)), 0o600))
			}
			err := h.ensure(t.Context())
			assert.ErrorIs(t, err, tc.want)
			if tc.wasMember {
				assert.ErrorContains(t, err, "Next: check its mount; if the data is lost, ")
			}
			assert.Equal(t, tc.actions, strings.Join(h.actions, " "))
		})
	}
}

// The first call ends before the kubelet has started the pod. The pod starts during the second call.
func TestRepeatedEnsureAcceptsItsOwnServerThatStartsLate(t *testing.T) {
	for _, tc := range []struct{ rejoin, used bool }{{true, true}, {false, true}, {false, false}} {
		h := newPackageHost(t)
		require.ErrorIs(t, h.ensure(t.Context()), errStartCalled)
		written := read(t, h.path)
		h.actions, h.config.Rejoin = nil, tc.rejoin
		h.duringChecks = func() {
			h.data = cluster.DataInfo{Kind: cluster.DataMember, MemberID: h.started.MemberID, ClusterID: h.started.ClusterID}
			h.used = tc.used
		}
		require.ErrorIs(t, h.ensure(t.Context()), errStartCalled)
		assert.Equal(t, []string{"start"}, h.actions, "%+v", tc)
		assert.Equal(t, written, read(t, h.path))
	}
}

// A change of the file restarts the pod.
func TestEnsureChangesPodOfFounderOnlyWhileClusterIsUnused(t *testing.T) {
	for name, tc := range map[string]struct {
		used, rejoin bool
		state        string
	}{
		"used":                {true, true, "new"},
		"unused":              {false, false, "new"},
		"unused, with Rejoin": {false, true, existing},
	} {
		h := newPackageHost(t)
		now, err := location{StaticPod, h.path}.load()
		require.NoError(t, err)
		writeFoundersLog(t, now.dataDir().Dir, "")
		h.data.MemberID, h.data.ClusterID = foundedIDs(joiner.PeerURLs, "")
		h.used, h.config.Rejoin = tc.used, tc.rejoin
		require.ErrorIs(t, h.ensure(t.Context()), errStartCalled, name)
		assert.Equal(t, []string{"start"}, h.actions, name)
		assert.Equal(t, tc.state, readMemberFile(StaticPod, h.path).state, name)
	}
}
