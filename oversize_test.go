package etcdjoin_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/oversize"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

func TestOversizedNameOrURLIsRefusedWithShortError(t *testing.T) {
	const ownURL = "http://127.0.0.1:2380"
	fake := clustertest.New("http://127.0.0.2:2380")
	joiner, err := learner.NewJoiner(fake, "new", member.Config{})
	require.NoError(t, err)
	found := func(name, url string) error {
		dir := t.TempDir()
		config := manifest.Spec{DataDir: filepath.Join(dir, "data")}.Process(filepath.Join(dir, "etcd.yaml"), &manifest.Process{Program: filepath.Join(dir, "etcd")})
		return secondOf(manifest.Founding{Name: name, PeerURLs: []string{url}}.Ensure(t.Context(), config))
	}
	validate := func(s manifest.Spec) error {
		s.Bare, s.Version = true, version.MustParse("3.6.18")
		return s.Validate()
	}
	calls := map[string]func(string) error{
		"NewJoiner":       func(s string) error { return secondOf(learner.NewJoiner(fake, s, member.Config{})) },
		"NewVotingJoiner": func(s string) error { return secondOf(member.NewVotingJoiner(fake, s, member.Config{})) },
		"MetricsURL":      func(s string) error { return secondOf(learner.NewJoiner(fake, "new", member.Config{MetricsURL: s})) },
		"Join":            func(s string) error { return secondOf(joiner.Join(t.Context(), s)) },
		"Add":             func(s string) error { return secondOf(joiner.Add(t.Context(), s)) },
		"Plan":            func(s string) error { return secondOf(joiner.Plan(t.Context(), s)) },
		"Step":            func(s string) error { return secondOf(joiner.Step(t.Context(), s, member.Memory{})) },
		"Replace":         func(s string) error { return secondOf(joiner.Replace(t.Context(), 1, s)) },
		"ReplaceByName":   func(s string) error { return secondOf(joiner.ReplaceByName(t.Context(), s, ownURL)) },
		"Restart":         func(s string) error { return secondOf(joiner.Restart(t.Context(), s)) },
		"Abort":           func(s string) error { return joiner.Abort(t.Context(), s) },
		"Dial":            func(s string) error { return secondOf(etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: []string{s}})) },
		"Founding.Name":   func(s string) error { return found(s, ownURL) },
		"Founding.URL":    func(s string) error { return found("new", s) },
		"Spec.Name":       func(s string) error { return validate(manifest.Spec{Name: s}) },
		"Spec.Advertise":  func(s string) error { return validate(manifest.Spec{AdvertiseClientURLs: []string{s}}) },
		"Spec.Listen":     func(s string) error { return validate(manifest.Spec{ListenPeerURLs: []string{s}}) },
	}
	long := strings.Repeat("a", 1<<20)
	for kind, input := range map[string]string{
		"a host":     "http://" + long + ".localhost:2380",
		"a password": "http://user:secret" + long + "@127.0.0.1:2380",
	} {
		for name, call := range calls {
			t.Run(kind+"/"+name, func(t *testing.T) {
				err := call(input)
				require.Error(t, err)
				require.Less(t, len(err.Error()), 1000)
				assert.ErrorContains(t, err, oversize.Rule)
				assert.NotContains(t, err.Error(), "secret")
			})
		}
	}
	assert.Empty(t, fake.Calls())
}

func TestNameOfGreatestLengthIsAccepted(t *testing.T) {
	_, err := learner.NewJoiner(clustertest.New("http://127.0.0.2:2380"), strings.Repeat("a", oversize.Max), member.Config{})
	assert.NoError(t, err)
}

// etcd lists any name and URL that another tool has used.
func TestListedMemberWithOversizedNameAndURLIsPrintedShort(t *testing.T) {
	long := strings.Repeat("a", 1<<20)
	m := cluster.Member{ID: 1, Name: long, PeerURLs: []string{"http://" + long + ":2380"}}
	assert.Less(t, len(m.String()), 1000)
}

func secondOf[T any](_ T, err error) error { return err }
