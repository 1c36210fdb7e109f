package kubeadm

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/kubernetes/cmd/kubeadm/app/phases/controlplane"
	"k8s.io/kubernetes/cmd/kubeadm/app/phases/upgrade"
	"k8s.io/kubernetes/cmd/kubeadm/app/util/apiclient"
)

// With two voters, each restart interrupts the quorum, so the phase must wait until the quorum is back.
func TestUpgradePhaseUpgradesEachMember(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{release: "3.6.18"})
	require.NoError(t, c.node().join())
	for _, n := range c.nodes {
		require.NoError(t, controlplane.CreateInitStaticPodManifestFiles(n.manifests(), "", n.cfg, false))
		n.cfg.Etcd.Local.ImageTag = etcdRelease
		paths := upgrade.NewKubeStaticPodPathManager(filepath.Dir(n.manifests()), "", t.TempDir(), t.TempDir(), t.TempDir(), false, false)
		const upgradeEtcd, renewCerts = true, false
		require.NoError(t, upgrade.StaticPodControlPlane(c.api, podWaiter{node: n}, paths, n.cfg, upgradeEtcd, renewCerts, nil, nil))

		status, err := n.client.Status(t.Context(), n.url())
		require.NoError(t, err)
		require.Equal(t, etcdRelease, status.Version)
	}
	require.Equal(t, "cp-1 voter, cp-2 voter", c.nodes[0].members())
}

// podWaiter waits for a node's etcd pod, using the release as the pod's hash. The manifests
// of the other components stay the same, so the upgrade skips them.
type podWaiter struct {
	apiclient.Waiter // nil; the upgrade calls only the methods below
	node             *node
}

func (podWaiter) WaitForPodsWithLabel(string) error { return nil }

func (podWaiter) WaitForStaticPodControlPlaneHashes(string) (map[string]string, error) {
	return map[string]string{}, nil
}

func (w podWaiter) WaitForStaticPodSingleHash(_, _ string) (string, error) {
	return w.node.server.Load().release, nil
}

func (w podWaiter) WaitForStaticPodHashChange(_, _, previous string) error {
	return wait.PollUntilContextTimeout(w.node.t.Context(), 50*time.Millisecond, time.Minute, true, func(context.Context) (bool, error) {
		return w.node.server.Load().release != previous, nil
	})
}
