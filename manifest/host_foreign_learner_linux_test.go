package manifest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

func TestSpecTakesLearnerOfOtherToolOverOnlyIfItHasAllSettings(t *testing.T) {
	for _, name := range []string{"package", "unit with flags", "unit with variables"} {
		t.Run(name, func(t *testing.T) {
			onDeployedHost(t, deployments[name], func(h *deployedHost) {
				h.stopEtcd()
				h.cluster = clustertest.NewInstant(firstInstalledURL, thirdInstalledURL, "http://127.0.0.14:42380")
				h.cluster.AddRaw(cluster.Member{ID: voter.MemberID, Name: "cp-2", PeerURLs: []string{ownInstalledURL}, Learner: true})
				h.startEtcd()
				for _, m := range h.cluster.Members() {
					h.cluster.SetVersion(m.ID, "3.7.3")
				}
				time.Sleep(10 * time.Second)

				before := h.contents()
				require.ErrorContains(h.t, h.call("join", "Systemd"), "the Spec lacks: quota-backend-bytes")
				assert.Equal(h.t, before, h.contents())
				assert.Len(h.t, h.cluster.Members(), 4)
				assert.NotNil(h.t, h.unlock, "the learner must run")

				h.adoptSettings()
				require.NoError(h.t, h.call("join", "Systemd"))
				assert.True(h.t, h.keepsQuota())
				assert.Len(h.t, h.cluster.LiveVoters(), 4)
			})
		})
	}
}
