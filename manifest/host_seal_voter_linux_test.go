package manifest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	learners "github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

const apiServerPod = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec:
  containers: [{name: kube-apiserver, image: kube-apiserver}]
`

func addAPIServer(t *testing.T, beside string) {
	require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(beside), "kube-apiserver.yaml"), []byte(apiServerPod), 0o600))
}

// addVoters adds running voters on other hosts.
func (h *supervisedHost) addVoters(n int) (last cluster.ID) {
	for i := range n {
		last = h.cluster.AddRaw(cluster.Member{Name: fmt.Sprint("other-", i), PeerURLs: []string{fmt.Sprintf("http://10.0.1.%d:2380", i+1)}, Learner: true})
		h.cluster.Restart(last)
		time.Sleep(10 * time.Second)
		h.cluster.Promoted(last)
	}
	time.Sleep(10 * time.Second)
	return last
}

// underKubeadm runs test on a host whose kubelet stops no pod before the promotion.
func underKubeadm(t *testing.T, test func(*testing.T, *supervisedHost)) {
	onSupervisedHost(t, StaticPod, func(t *testing.T, h *supervisedHost) {
		addAPIServer(t, h.path)
		h.needsVoter.Store(true)
		test(t, h)
	})
}

func TestPodBesideAPIServerIsSealedByOneRestartAfterItsPromotion(t *testing.T) {
	for _, way := range []string{"Join", "Replace", "Steps"} {
		underKubeadm(t, func(t *testing.T, h *supervisedHost) {
			old := h.addVoters(2)
			var events []member.Kind
			h.config.Observe = func(e member.Event) {
				if e.Kind == member.GotVote || e.Kind == member.Stopped || e.Kind == member.Served {
					events = append(events, e.Kind)
				}
			}
			var err error
			switch way {
			case "Join":
				_, err = h.joiner().Join(t.Context(), sealedURL)
			case "Replace":
				_, err = h.joiner().Replace(t.Context(), old, sealedURL)
			default:
				for did := (member.StepResult{}); err == nil && did.Did != member.DoDone; time.Sleep(did.After) {
					did, err = h.joiner().Step(t.Context(), sealedURL, did.Memory)
				}
			}
			require.NoError(t, err, way)
			assert.True(t, h.isSealed(), way)
			assert.EqualValues(t, 2, h.starts.Load(), way)
			assert.Equal(t, []member.Kind{member.GotVote, member.Stopped, member.Served}, events, way)
			assert.Len(t, h.cluster.LiveVoters(), len(h.cluster.Members()), way)
		})
	}
}

func TestPodBesideAPIServerStaysLearnerIfNoRestartCouldFollowItsPromotion(t *testing.T) {
	for name, tc := range map[string]struct {
		others   int
		deadline time.Duration
		change   func(h *supervisedHost, other cluster.ID)
	}{
		"the second voter": {0, time.Hour, func(*supervisedHost, cluster.ID) {}},
		"a short deadline": {2, 100 * time.Second, func(*supervisedHost, cluster.ID) {}},
		"no stop hook":     {2, time.Hour, func(h *supervisedHost, _ cluster.ID) { h.config.Stop = nil }},
		"a voter is down": {4, time.Hour, func(h *supervisedHost, other cluster.ID) {
			start := h.config.Start
			h.config.Start = func(ctx context.Context, s member.StartSpec) error { h.cluster.Kill(other); return start(ctx, s) }
		}},
	} {
		t.Run(name, func(t *testing.T) {
			underKubeadm(t, func(t *testing.T, h *supervisedHost) {
				tc.change(h, h.addVoters(tc.others))
				ctx, cancel := context.WithTimeout(t.Context(), tc.deadline)
				defer cancel()
				_, err := h.joiner().Join(ctx, sealedURL)
				h.requireKeptLearner(err, "the kubelet did not stop the pod")
			})
		})
	}
}

func TestPromoteBesideAPIServerKeepsLearnerAndNamesJoin(t *testing.T) {
	underKubeadm(t, func(t *testing.T, h *supervisedHost) {
		h.addVoters(2)
		start, err := h.joiner().Add(t.Context(), sealedURL)
		require.NoError(t, err)
		require.NoError(t, h.config.CallStart(t.Context(), start))
		_, err = learners.Promote(t.Context(), h.cluster, start.MemberID, h.config)
		h.requireKeptLearner(err, "call Join")
		h.join(t.Context())
		assert.True(t, h.isSealed())
	})
}

func TestJoinFailsAndNamesRestartIfKubeletDoesNotStopNewVoter(t *testing.T) {
	underKubeadm(t, func(t *testing.T, h *supervisedHost) {
		h.addVoters(2)
		h.frozen.Store(true)
		_, err := h.joiner().Join(t.Context(), sealedURL)
		assert.Regexp(t, "the restart that seals its pod has failed: .*etcd has not ended.*Next: call Restart", err)
		assert.False(t, member.Retryable(err))
		assert.FileExists(t, h.path)
		assert.Len(t, h.cluster.LiveVoters(), 4)
	})
}

func TestVotingJoinerSealsPodOfItsNewVoter(t *testing.T) {
	onSupervisedHost(t, StaticPod, func(t *testing.T, h *supervisedHost) {
		h.addVoters(2)
		joiner, err := member.NewVotingJoiner(h.cluster, "cp-2", h.config)
		require.NoError(t, err)
		for range 2 {
			_, err = joiner.Join(t.Context(), sealedURL)
			require.NoError(t, err)
			assert.Len(t, h.cluster.LiveVoters(), 4)
		}
		h.expect(true, 2, "")
	})
}

func TestRestartPausesWithHiddenPodOnlyWithoutAPIServer(t *testing.T) {
	hiddenFor := map[bool]time.Duration{}
	for _, beside := range []bool{false, true} {
		onDeployedHost(t, deployment{runs: hooksPod}, func(h *deployedHost) {
			require.NoError(h.t, h.call("boot", "StaticPod"))
			if beside {
				addAPIServer(h.t, h.at(hooksPod))
			}
			h.change = func(c *member.Config) {
				start, stop, stopped := c.Start, c.Stop, time.Time{}
				c.Stop = func(ctx context.Context) error { stopped = time.Now(); return stop(ctx) }
				c.Start = func(ctx context.Context, s member.StartSpec) error {
					hiddenFor[beside] = time.Since(stopped)
					return start(ctx, s)
				}
			}
			require.NoError(h.t, h.call("restart", "StaticPod"))
		})
	}
	assert.Equal(t, 2*time.Second, hiddenFor[false]-hiddenFor[true], "in virtual time")
}

func TestOnlyVisiblePodOfAPIServerCountsAsBesideEtcd(t *testing.T) {
	for name, want := range map[string]bool{"kube-apiserver.yaml": true, "api.json": true, ".kube-apiserver.yaml": false, "scheduler.yaml": false} {
		pod := apiServerPod
		if name == "scheduler.yaml" {
			pod = strings.ReplaceAll(pod, "apiserver", "scheduler")
		}
		path := filepath.Join(dirWithFiles(t, map[string][]byte{name: []byte(pod)}), "etcd.yaml")
		assert.Equal(t, want, editedPodAt(path, nil).BesideAPIServer(), name)
		assert.False(t, editedAt(location{ConfigFile, path}, nil).BesideAPIServer(), name)
	}
}
