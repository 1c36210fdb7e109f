package compat_test

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/member/statefile"
)

const peerURL = "http://d:2380"

// An entry is one change to the cluster, the host or the stored data. A journal lists the entries
// of one operation in order. Replaying its first entries restores the situation after a crash, without
// the library version that wrote them.
type entry struct {
	At     time.Time         `json:"at"`
	Change string            `json:"change"`
	ID     cluster.ID        `json:"id,omitempty"`
	Spec   *member.StartSpec `json:"spec,omitempty"`
	Memory json.RawMessage   `json:"memory,omitempty"`
	File   string            `json:"file,omitempty"` // the state file; empty if it was removed
}

// A world is a cluster of three voters and a joining host. It implements the client, the
// hooks and the state of a joiner, and writes all changes to a journal.
type world struct {
	*clustertest.Cluster
	t       *testing.T
	host    *clustertest.Host
	file    statefile.File
	memory  member.Memory
	journal []entry
}

func newWorld(t *testing.T) *world {
	c := clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")
	return &world{Cluster: c, t: t, host: c.Host(peerURL), file: statefile.File{Path: filepath.Join(t.TempDir(), "state.json")}}
}

func (w *world) joiner(name string) *learner.LearnerJoiner {
	j, err := learner.NewJoiner(w, name, member.Config{
		Start: w.start, Stop: w.stop, Exited: w.host.Exited, DataDir: w, State: w, SameName: member.ReplaceIfDead,
	})
	require.NoError(w.t, err)
	return j
}

type stepFunc func(context.Context, string, member.Memory) (member.StepResult, error)

// stepUntil calls step repeatedly, like a Kubernetes operator, until step reports the given action.
func (w *world) stepUntil(last member.Do, step stepFunc) {
	for range 1000 {
		result, err := step(w.t.Context(), peerURL, w.memory)
		require.NoError(w.t, err)
		if encoded := encode(w.t, result.Memory); encoded != encode(w.t, w.memory) {
			w.log(entry{Change: "memory", Memory: []byte(encoded)}, nil)
		}
		w.memory = result.Memory
		if result.Did == last {
			return
		}
		time.Sleep(result.After)
	}
	w.t.Fatalf("no step reported %q", last)
}

func encode(t *testing.T, v any) string {
	encoded, err := json.MarshalIndent(v, "", "\t")
	require.NoError(t, err)
	return string(encoded) + "\n"
}

// log appends e to the journal if err is nil. It returns err.
func (w *world) log(e entry, err error) error {
	if err == nil {
		e.At = time.Now().UTC()
		w.journal = append(w.journal, e)
	}
	return err
}

func (w *world) Add(ctx context.Context, via cluster.Target, urls []string, asLearner bool) (cluster.Member, error) {
	m, err := w.Cluster.Add(ctx, via, urls, asLearner)
	return m, w.log(entry{Change: "add", ID: m.ID}, err)
}

func (w *world) Promote(ctx context.Context, via cluster.Target, id cluster.ID) error {
	return w.log(entry{Change: "promote", ID: id}, w.Cluster.Promote(ctx, via, id))
}

func (w *world) Remove(ctx context.Context, via cluster.Target, id cluster.ID) error {
	return w.log(entry{Change: "remove", ID: id}, w.Cluster.Remove(ctx, via, id))
}

func (w *world) start(ctx context.Context, spec member.StartSpec) error {
	err := w.host.Start(ctx, spec)
	spec.Members = nil // keeps the journal short
	return w.log(entry{Change: "start", Spec: &spec}, err)
}

func (w *world) stop(ctx context.Context) error {
	return w.log(entry{Change: "stop"}, w.host.Stop(ctx))
}

func (w *world) Inspect(ctx context.Context) (cluster.DataInfo, error) { return w.host.Inspect(ctx) }

func (w *world) Archive(ctx context.Context) error {
	return w.log(entry{Change: "archive"}, w.host.Archive(ctx))
}

func (w *world) Load(ctx context.Context) (member.Intent, error) { return w.file.Load(ctx) }

func (w *world) Save(ctx context.Context, intent member.Intent) error {
	if err := w.file.Save(ctx, intent); err != nil {
		return err
	}
	text, err := os.ReadFile(w.file.Path)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return w.log(entry{Change: "state file", File: string(text)}, err)
}

// replay applies a recorded change at its recorded time.
func (w *world) replay(e entry) {
	t, ctx := w.t, w.t.Context()
	time.Sleep(time.Until(e.At))
	switch e.Change {
	case "add":
		require.Equal(t, e.ID, w.AddRaw(cluster.Member{ID: e.ID, PeerURLs: []string{peerURL}, Learner: true}))
	case "promote":
		w.Promoted(e.ID)
	case "remove":
		w.Removed(e.ID)
	case "start":
		require.NoError(t, w.host.Start(ctx, *e.Spec))
	case "stop":
		require.NoError(t, w.host.Stop(ctx))
	case "archive":
		require.NoError(t, w.host.Archive(ctx))
	case "memory":
		w.memory = member.Memory{}
		require.NoError(t, json.Unmarshal(e.Memory, &w.memory))
		require.JSONEq(t, string(e.Memory), encode(t, w.memory), "decoding changed the memory")
	case "state file":
		w.restoreStateFile(e.File)
	default:
		t.Fatalf("unknown change %q", e.Change)
	}
}

func (w *world) restoreStateFile(text string) {
	if text == "" {
		require.NoError(w.t, os.RemoveAll(w.file.Path))
		return
	}
	require.NoError(w.t, os.WriteFile(w.file.Path, []byte(text), 0o600))
	intent, err := w.file.Load(w.t.Context())
	require.NoError(w.t, err)
	require.JSONEq(w.t, text, encode(w.t, intent), "loading changed the state")
}

// count returns the number of entries with the given change.
func count(journal []entry, change string) (n int) {
	for _, e := range journal {
		if e.Change == change {
			n++
		}
	}
	return n
}
