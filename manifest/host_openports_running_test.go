package manifest_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

const openVoterURL = "http://127.0.0.3:2380"

// An openVoter runs from a sealed pod with an http client port, although all members advertise https.
type openVoter struct {
	cluster  *clustertest.Cluster
	client   cluster.Client
	id       cluster.ID
	config   member.Config // of the existing pod
	spec     manifest.Spec // renders that pod
	path     string
	warnings []string
}

func newOpenVoter(t *testing.T, otherVoters ...string) *openVoter {
	c := clustertest.New(append([]string{openVoterURL}, otherVoters...)...)
	for _, m := range c.Members() {
		c.SetClientURLs(m.ID, strings.NewReplacer("http:", "https:", "2380", "2379").Replace(m.PeerURLs[0]))
	}
	own := c.Members()[0]
	spec := manifest.Spec{Version: version.MustParse("3.7.5"), DataDir: t.TempDir(), Pod: manifest.Pod{Image: "registry.example/etcd:3.7.5-0"}}
	path := filepath.Join(t.TempDir(), "etcd.yaml")
	v := &openVoter{cluster: c, client: wrap.Networked{Cluster: c}, id: own.ID, spec: spec, path: path}
	spec, err := spec.For(member.StartSpec{Name: own.Name, MemberID: own.ID, PeerURLs: own.PeerURLs, InitialCluster: own.Name + "=" + openVoterURL})
	require.NoError(t, err)
	pod, err := spec.Render(manifest.StaticPod)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, pod, 0o600))
	v.config, err = manifest.ExistingPod(path)
	require.NoError(t, err)
	return v
}

// call returns the error of a Join or a Step with that strategy.
func (v *openVoter) call(t *testing.T, entry string) error {
	own, _ := v.cluster.Member(v.id)
	config := v.config
	config.DataDir = v.cluster.HostOf(v.id)
	config.Stop = func(context.Context) error { t.Error("the voter was stopped"); return nil }
	config.Observe = func(e member.Event) {
		if e.Kind == member.Warned {
			v.warnings = append(v.warnings, e.Text)
		}
	}
	if entry == "voting" {
		joiner, err := member.NewVotingJoiner(v.client, own.Name, config)
		require.NoError(t, err)
		_, err = joiner.Join(t.Context(), openVoterURL)
		return err
	}
	joiner, err := learner.NewJoiner(v.client, own.Name, config)
	require.NoError(t, err)
	if entry == "step" {
		_, err = joiner.Step(t.Context(), openVoterURL, member.Memory{})
	} else {
		_, err = joiner.Join(t.Context(), openVoterURL)
	}
	return err
}

var twoOtherVoters = []string{"http://127.0.0.2:2380", "http://127.0.0.4:2380"}

func TestJoinFailsAndKeepsRunningVoterWhoseExistingPodOpensPort(t *testing.T) {
	for _, entry := range []string{"learner", "voting", "step"} {
		synctest.Test(t, func(t *testing.T) {
			v := newOpenVoter(t, twoOtherVoters...)
			err := v.call(t, entry)
			require.ErrorIs(t, err, openport.Err, entry)
			assert.Equal(t, member.ReasonOf(cluster.ErrTLS), member.ReasonOf(err), entry)
			assert.Regexp(t, `etcd is left running.* at http://127.0.0.3:2379 without TLS\. Cluster not changed\. Next: .*, and call Restart$`, err, entry)
			assert.Len(t, v.cluster.LiveVoters(), 3, entry)
		})
	}
}

func TestJoinFailsIfFileOfRunningVoterOpensPortFurtherThanSpec(t *testing.T) {
	for _, ca := range []string{"/pki/ca.crt", ""} {
		synctest.Test(t, func(t *testing.T) {
			v := newOpenVoter(t, twoOtherVoters...)
			v.spec.ClientTLS = manifest.TLS{CertFile: "/pki/etcd.crt", KeyFile: "/pki/etcd.key", TrustedCAFile: ca}
			v.config = v.spec.StaticPod(v.path)
			err := v.call(t, "learner")
			require.ErrorIs(t, err, openport.Err)
			assert.Regexp(t, "etcd is left running.*Next: call Restart", err)
			assert.Len(t, v.cluster.LiveVoters(), 3)
		})
	}
}

func TestJoinAcceptsRunningVoterWithHTTPWithoutEvidenceOfSlip(t *testing.T) {
	for name, tc := range map[string]struct {
		otherVoters []string
		change      func(*openVoter)
		warns       bool
	}{
		"last host of a move to TLS":  {otherVoters: twoOtherVoters, change: func(v *openVoter) { v.cluster.SetClientURLs(v.id, "http://127.0.0.3:2379") }},
		"only voter":                  {change: func(*openVoter) {}},
		"the Spec requests that port": {otherVoters: twoOtherVoters, change: func(v *openVoter) { v.config = v.spec.StaticPod(v.path) }},
		"invented client URLs":        {otherVoters: twoOtherVoters, change: func(v *openVoter) { v.client = v.cluster }},
		"SkipSeal":                    {otherVoters: twoOtherVoters, change: func(v *openVoter) { v.config.SkipSeal = true }, warns: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			v := newOpenVoter(t, tc.otherVoters...)
			tc.change(v)
			assert.NoError(t, v.call(t, "learner"), name)
			assert.Equal(t, tc.warns, strings.Contains(strings.Join(v.warnings, "\n"), "any client can connect"), "%s: %q", name, v.warnings)
		})
	}
}

func TestOpenPortNeverCostsVoterThatHasServedBeforeJoin(t *testing.T) {
	for name, tc := range map[string]struct {
		policy member.OnFailure
		starts bool // otherwise the ready-made hook refuses the start
	}{
		"started":           {starts: true},
		"started, Undo":     {starts: true, policy: member.Undo},
		"not started":       {},
		"not started, Undo": {policy: member.Undo},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := newOpenVoter(t, twoOtherVoters...)
				v.cluster.Kill(v.id)
				v.config.OnFailure = tc.policy
				if tc.starts {
					v.config.Start = v.cluster.HostOf(v.id).Start
				}
				assert.ErrorIs(t, v.call(t, "learner"), openport.Err)
				assert.Zero(t, v.cluster.Count(clustertest.OpRemove))
			})
		})
	}
}

// "Force a change of the ports" in docs/procedures/changes.md relies on this.
func TestRestartOfStoppedVoterSucceedsAlthoughItsExistingPodOpensPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newOpenVoter(t, twoOtherVoters...)
		own, _ := v.cluster.Member(v.id)
		v.cluster.Kill(v.id)
		host := v.cluster.HostOf(v.id)
		host.SetVersion("3.7.5")
		v.config.Start, v.config.Stop, v.config.DataDir = host.Start, host.Stop, host
		joiner, err := learner.NewJoiner(v.client, own.Name, v.config)
		require.NoError(t, err)
		_, err = joiner.Restart(t.Context(), openVoterURL)
		require.NoError(t, err)
		assert.Len(t, v.cluster.LiveVoters(), 3)
	})
}
