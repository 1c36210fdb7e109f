package manifest

import (
	"context"
	"errors"
	"fmt"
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

// A voter's pod is unsealed, as after "kubeadm upgrade". The program stops it and joins again.
// The kubelet does not have the file then, so sealing costs no restart.
func TestJoinSealsVotersPodThatEditStopHasStopped(t *testing.T) { joinAfterEditStop(t, false) }

func TestJoinWithSkipSealLeavesStoppedPodUnsealed(t *testing.T) { joinAfterEditStop(t, true) }

func joinAfterEditStop(t *testing.T, skipSeal bool) {
	for name, hooksOf := range map[string]func(*testing.T, string) member.Config{
		"ExistingPod": func(t *testing.T, path string) member.Config {
			config, err := ExistingPod(path)
			require.NoError(t, err)
			return config
		},
		"EditStart and EditStop": func(_ *testing.T, path string) member.Config {
			return member.Config{Start: EditStart(StaticPod, path, nil), Stop: EditStop(path)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				spec, start := hookSpec(t), startOf(twoMembers)
				path := filepath.Join(t.TempDir(), "etcd.yaml")
				require.NoError(t, spec.StaticPod(path).Start(t.Context(), start))
				withData(t, spec)

				fake := clustertest.New("http://10.0.0.11:2380", "http://10.0.0.13:2380")
				id := fake.AddRaw(cluster.Member{ID: start.MemberID, Name: start.Name, PeerURLs: start.PeerURLs, ClientURLs: []string{"http://10.0.0.12:2379"}})
				fake.Restart(id)
				time.Sleep(time.Minute)

				config := hooksOf(t, path)
				require.NoError(t, config.Stop(t.Context()))
				fake.Kill(id)
				time.Sleep(time.Minute)

				var warnings []string
				startPod := config.Start
				config.SkipSeal = skipSeal
				config.DataDir = fake.HostOf(id)
				config.Start = func(ctx context.Context, s member.StartSpec) error {
					time.AfterFunc(2*time.Second, func() { fake.Restart(id) }) // the kubelet
					return startPod(ctx, s)
				}
				config.Observe = func(e member.Event) {
					if e.Kind == member.Warned {
						warnings = append(warnings, e.Text)
					}
				}
				joiner, err := learners.NewJoiner(fake, start.Name, config)
				require.NoError(t, err)
				_, err = joiner.Join(t.Context(), start.PeerURLs[0])
				require.NoError(t, err)

				now, err := location{StaticPod, path}.load()
				require.NoError(t, err)
				assert.Equal(t, !skipSeal, now.isSealed(), strings.Join(warnings, "\n"))
			})
		})
	}
}

const unsealedVariables = "Environment=ETCD_INITIAL_ADVERTISE_PEER_URLS=" + sealedURL + " ETCD_NAME=cp-2 ETCD_INITIAL_CLUSTER=" + twoMembers + "\n"

// sealUnit seals the unit of a running voter, like a new process.
func sealUnit(t *testing.T, unit string, fake *systemctl) error {
	t.Helper()
	withData(t, Spec{DataDir: filepath.Dir(unit) + "/data"})
	config, err := ExistingUnit(t.Context(), unit, fake.run)
	require.NoError(t, err)
	return config.HostFile.Seal(t.Context(), cluster.Member{ID: voter.MemberID, PeerURLs: []string{sealedURL}}, hostfile.KeepRunning)
}

func TestUnitWithMissingEnvironmentFileIsSealedWithoutRestart(t *testing.T) {
	unit, fake := unitWithFiles(t, map[string]string{"sample.service": packagedUnit + unsealedVariables}), &systemctl{}
	require.NoError(t, sealUnit(t, unit, fake))
	now, err := editedUnit{unit}.load()
	require.NoError(t, err)
	assert.True(t, now.isSealed())
	assert.Equal(t, []string{"systemctl daemon-reload"}, fake.calls)
	assert.Equal(t, fileMode, mode(t, filepath.Dir(unit)+"/sample"))
}

func TestUnitWithMissingEnvironmentDirectoryIsReportedAsUnsealed(t *testing.T) {
	unit := unitWithFiles(t, map[string]string{"sample.service": packagedUnit + unsealedVariables + "EnvironmentFile=-DIR/missing/env\n"})
	require.ErrorContains(t, sealUnit(t, unit, &systemctl{}), "missing/env is not sealed")
}

// A failed daemon-reload leaves the same files as a crash before it.
func TestSealInterruptedBeforeReloadIsReloadedOnceByNextCall(t *testing.T) {
	unit := unitWithFiles(t, map[string]string{"sample.service": "[Service]\nExecStart=DIR/etcd --data-dir=DIR/data\n" + unsealedVariables})
	broken, fake := &systemctl{err: errors.New("no bus")}, &systemctl{}
	require.ErrorIs(t, sealUnit(t, unit, broken), broken.err)
	now, err := editedUnit{unit}.load()
	require.NoError(t, err)
	require.True(t, now.isSealed(), "the file is sealed, but systemd still has the old unit")

	for _, want := range [][]string{{"systemctl daemon-reload"}, nil} {
		require.NoError(t, sealUnit(t, unit, fake))
		assert.Equal(t, want, fake.takeCalls())
		assert.NoFileExists(t, hiddenName(unit, "reload"))
	}
}
