package manifest

import (
	"context"
	"errors"
	"path/filepath"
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
