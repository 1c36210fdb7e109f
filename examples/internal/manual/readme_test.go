package manual

import (
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// The installer would write a unit on this machine, so etcdtest/e2e/hosts runs it.
// That package also compiles and runs the second block, which has the lines for mutual TLS.
func TestGoBlocksOfReadmeEqualTheirFiles(t *testing.T) {
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(fixture.FromRepository(t, "README.md"), -1)
	require.Len(t, blocks, 4)
	installer, joiner, test := blocks[0][1], blocks[2][1], blocks[3][1]
	assert.Equal(t, fixture.FromRepository(t, "examples/readme/main.go"), installer)
	assert.LessOrEqual(t, strings.Count(installer, "\n"), 50, "lines of the installer")
	assert.Contains(t, fixture.FromRepository(t, "member/joiner.go"), joiner)
	assert.Contains(t, unindented(fixture.FromRepository(t, "examples/readme/main_test.go")), "{\n"+test+"}\n")
}

// unindented removes one level of indentation, as the pages do for the body of a function.
func unindented(code string) string { return strings.ReplaceAll(code, "\n\t", "\n") }

func TestReadmeShowsRecordedError(t *testing.T) {
	shown := regexp.MustCompile("(?m)^etcdjoin: join .*$").FindString(fixture.FromRepository(t, "README.md"))
	require.NotEmpty(t, shown)
	assert.Contains(t, fixture.FromRepository(t, "docs/runbook.md"), shown+"\n")
}

func TestPackageCommentShowsReadmesConfigForSystemd(t *testing.T) {
	installer := unindented(fixture.FromRepository(t, "examples/readme/main.go"))
	parts := regexp.MustCompile(`(?s)(spec := .*?\n).*(config := .*?\n)`).FindStringSubmatch(installer)
	require.NotNil(t, parts)
	assert.Contains(t, strings.ReplaceAll(fixture.FromRepository(t, "doc.go"), "\n//\t", "\n"), parts[1]+parts[2])
}

func TestVotingJoinerAddsSecondVoterDirectlyOnlyWithAcceptNoMargin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New("http://a:2380")
		join := func(accept bool) error {
			joiner, err := member.NewVotingJoiner(fake, "b", member.Config{Start: fake.Start, AcceptNoMargin: accept})
			require.NoError(t, err)
			_, err = joiner.Join(t.Context(), "http://b:2380")
			return err
		}
		require.ErrorContains(t, join(false), "AcceptNoMargin")
		require.Empty(t, fake.Writes())

		require.NoError(t, join(true))
		assert.Len(t, fake.LiveVoters(), 2)
		assert.False(t, fake.Writes()[0].Learner)
	})
}

func TestIndexListsEveryExample(t *testing.T) {
	entries, err := os.ReadDir("../..")
	require.NoError(t, err)
	for _, entry := range entries {
		if entry.IsDir() {
			assert.Regexp(t, `\]\(`+entry.Name()+`[)/]`, fixture.FromRepository(t, "examples/README.md"))
		}
	}
}

func TestFailedStartLeavesVoterOnlyIfGateIsOff(t *testing.T) {
	for gates, members := range map[string]int{"": 1, "EtcdLearnerMode=true": 1, "EtcdLearnerMode=false": 2} {
		synctest.Test(t, func(t *testing.T) {
			fake, failure := clustertest.New("http://a:2380"), errors.New("no image")
			gate, err := learner.NewFeatureGate(learner.Beta)
			require.NoError(t, err)
			require.NoError(t, gate.Set(gates))
			joiner, err := gate.NewJoiner(fake, "b", member.Config{Start: func(context.Context, member.StartSpec) error { return failure }})
			require.NoError(t, err)
			_, err = joiner.Join(t.Context(), "http://b:2380")
			require.ErrorIs(t, err, failure)
			assert.Len(t, fake.Members(), members, gates)
			assert.Equal(t, members == 1, fake.HasQuorum(), gates)
		})
	}
}

func TestGuardRefusesOldServerWithErrorFromReadme(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New("http://a:2380")
		fake.SetVersion(1, "3.3.27")
		joiner, err := learner.NewJoiner(fake, "b", member.Config{})
		require.NoError(t, err)
		_, err = joiner.Join(t.Context(), "http://b:2380")
		require.ErrorIs(t, err, version.ErrLearnerUnsupported)
		assert.Empty(t, fake.Writes())
		assert.Contains(t, fixture.FromRepository(t, "README.md"), version.ErrLearnerUnsupported.Error())
	})
}
