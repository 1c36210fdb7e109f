package model

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/member/statefile"
	"github.com/etcdjoin/etcdjoin/version"
)

// readyMadeState returns the State of a ready-made config whose file is in dir, and the path of that State.
func readyMadeState(dir string) (member.State, string) {
	spec := manifest.Spec{Version: version.MustParse("3.7.3"), DataDir: filepath.Join(dir, "data"), Pod: manifest.Pod{Image: "etcd:3.7.3"}}
	return spec.StaticPod(filepath.Join(dir, "etcd.yaml")).State, filepath.Join(dir, ".etcd.yaml.state")
}

// entryPointsWithState adds the call that requires a State to allEntryPoints.
func entryPointsWithState() map[string]entryPoint {
	all := allEntryPoints()
	all["ReplaceByName"] = func(ctx context.Context, c program) error {
		_, err := c.joiner.ReplaceByName(ctx, "m3", newURL)
		return err
	}
	return all
}

func beginsWithAdd(t *testing.T) bool { return strings.Contains(filepath.Base(t.Name()), "Promote") }

func TestDefaultStateRecordsEveryJoinExceptAddAndLeavesNoFile(t *testing.T) {
	forEntryPoints(t, entryPointsWithState(), func(t *testing.T, call entryPoint) {
		c, recorded := threeVoters(), false
		state, path := readyMadeState(t.TempDir())
		start := func(ctx context.Context, spec member.StartSpec) error {
			_, err := os.Stat(path)
			recorded = err == nil
			return c.Start(ctx, spec)
		}
		require.NoError(t, call(within(t, time.Hour), newProgram(t, c, member.Config{Start: start, State: state})))
		assert.Equal(t, !beginsWithAdd(t), recorded)
		assert.NoFileExists(t, path)
	})
}

func TestDefaultStateThatCannotBeSavedOnlyWarns(t *testing.T) {
	forEntryPoints(t, entryPointsWithState(), func(t *testing.T, call entryPoint) {
		c, warned := threeVoters(), false
		state, _ := readyMadeState(filepath.Join(t.TempDir(), "missing"))
		observe := func(e member.Event) {
			warned = warned || e.Kind == member.Warned && strings.Contains(e.Text, "cannot save the state")
		}
		require.NoError(t, call(within(t, time.Hour), newProgram(t, c, member.Config{Start: c.Start, State: state, Observe: observe})))
		m, _ := c.Member(newID)
		assert.True(t, m.Started() && !m.Learner, "%s", m)
		assert.Equal(t, !beginsWithAdd(t), warned)
	})
}

func TestCallersStateThatCannotBeSavedPreventsEveryAdd(t *testing.T) {
	calls := entryPointsWithState()
	maps.DeleteFunc(calls, func(name string, _ entryPoint) bool { return strings.Contains(name, "Promoter") }) // they begin like Promote
	forEntryPoints(t, calls, func(t *testing.T, call entryPoint) {
		c := threeVoters()
		state := statefile.File{Path: filepath.Join(t.TempDir(), "missing", "state")}
		err := call(within(t, time.Hour), newProgram(t, c, member.Config{Start: c.Start, State: state}))
		assert.ErrorContains(t, err, "cannot save the state before the change")
		assert.Len(t, c.Members(), 3)
	})
}

func TestHintForAbandonedReplacementNamesAbortAndDefaultState(t *testing.T) {
	for name, replaceSecond := range map[string]entryPoint{
		"Replace": func(ctx context.Context, c program) error {
			_, err := c.joiner.Replace(ctx, 2, newURL)
			return err
		},
		"ReplaceByName": func(ctx context.Context, c program) error {
			_, err := c.joiner.ReplaceByName(ctx, "m2", newURL)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, ctx := threeVoters(), within(t, time.Hour)
				state, path := readyMadeState(t.TempDir())
				c.Kill(3)
				fails := func(context.Context, member.StartSpec) error { return assert.AnError }
				require.ErrorIs(t, entryPoints["Replace"](ctx, newProgram(t, c, member.Config{Start: fails, State: state})), assert.AnError)

				p := newProgram(t, c, member.Config{Start: c.Start, State: state})
				require.ErrorContains(t, replaceSecond(ctx, p), "call Abort to clear the saved state in "+path)
				require.NoError(t, p.joiner.Abort(ctx, newURL))
				require.NoError(t, replaceSecond(ctx, p))
				_, listed := c.Member(2)
				assert.False(t, listed)
			})
		})
	}
}
