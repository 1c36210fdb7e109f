package model

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// relapse is a bug that edits inject into the library. It was once found on real servers, or a
// future change could introduce it.
type relapse struct {
	name  string
	edits []edit
}

// edit replaces one text in a file. In the new text, BACK is true if this relapse is selected, so
// one build contains all relapses.
type edit struct{ file, old, new string }

var relapses = []relapse{
	{"a vote by another's answer", []edit{
		{"internal/decide/gate.go",
			"return checkIdentity(p,",
			"if BACK {\nreturn nil\n}\nreturn checkIdentity(p,"}}},
	{"a proof that is not bound to its connection", []edit{{"internal/decide/gate.go",
		"case who.URL != p.URL || who.Conn != p.Conn:",
		"case !BACK && (who.URL != p.URL || who.Conn != p.Conn):"}}},
	{"an event between the proof and the vote", []edit{
		{"member/prepare.go",
			"announced; promotes || time.Since(began) > p.config.ReadWithin {",
			"announced; !BACK && (promotes || time.Since(began) > p.config.ReadWithin) {"},
		{"member/operation.go",
			"!c.Proof.Good(",
			"!BACK && !c.Proof.Good("}}},
	{"a hook between the proof and the vote", []edit{
		{"member/operation.go",
			"return op.write.send(",
			"if BACK {\nif act.Do == DoPromote {\n_ = op.config.MayPromote(ctx, act.Member)\n}\n}\nreturn op.write.send("}}},
	{"a vote without the gate", []edit{
		{"internal/decide/join.go",
			"case c.Way == cluster.WayBroken && c.WrongServer == nil:",
			"case BACK:\nreturn Act{Do: DoPromote, Member: own.Member}\ncase c.Way == cluster.WayBroken && c.WrongServer == nil:"},
		{"internal/decide/gate.go",
			"return p != nil && now",
			"return BACK || p != nil && now"}}},
	{"a forecast in which the new member does not fail", []edit{{"cluster/forecast.go",
		"	f.Refused, f.RemoveFirst = serverRefuses(s, change, m)\n",
		"	if BACK {\n		f.Worst = f.MarginAfter\n	}\n	f.Refused, f.RemoveFirst = serverRefuses(s, change, m)\n"}}},
	{"a voter removed without a forecast", []edit{
		{"internal/decide/remove.go",
			"f.Worst < 0 || f.Refused != \"\" {",
			"!BACK && (f.Worst < 0 || f.Refused != \"\") {"}}},
	{"absent by one list", []edit{{"internal/decide/absence.go",
		"	return a.Told || !a.First.IsZero()",
		"	return BACK || a.Told || !a.First.IsZero()"}}},
	{"an add given up, and no barrier behind it", []edit{
		{"internal/decide/undo.go",
			"case !pending && absence",
			"case BACK || !pending && absence"}}},
	{"an entry is ours by its URL", []edit{
		{"internal/decide/journal.go",
			"case slices.Contains(j.FirstMembers",
			"case BACK:\nj.Entry = Entry{ID: own.ID, Origin: ThisCall}\ncase slices.Contains(j.FirstMembers"}}},
	{"dead because it does not answer us", []edit{{"cluster/silence.go",
		"	return !s.NoQuorum && q.Leader == s.Leader && q.Leader != m.ID",
		"	return BACK || !s.NoQuorum && q.Leader == s.Leader && q.Leader != m.ID"}}},
	{"dead although the leader hears it", []edit{{"cluster/silence.go",
		`if s.Sign == "" && known && l.Bytes != s.Bytes {`,
		`if !BACK && s.Sign == "" && known && l.Bytes != s.Bytes {`}}},
	{"evicted for its age alone", []edit{
		{"internal/decide/join_add.go",
			"removeIfDead(c, m, reason.ErrSlotTaken).Do != DoRefuse",
			"(BACK || removeIfDead(c, m, reason.ErrSlotTaken).Do != DoRefuse)"},
		{"internal/decide/join_add.go",
			"if act.Do == DoRemove && c.Snap",
			"if BACK {\nact = removeIfSafe(c, m.Member, taken.Error())\n}\nif act.Do == DoRemove && c.Snap"}}},
	{"a voter undone", []edit{
		{"internal/decide/undo.go",
			"case !own.Learner:",
			"case !BACK && !own.Learner:"},
		{"internal/decide/undo.go",
			"case u.Promotion.InFlight():",
			"case !BACK && u.Promotion.InFlight():"}}},
	{"stopped before its removal", []edit{
		{"member/write.go",
			"err := client.Remove(",
			"if BACK && w.config.Stop != nil {\n_ = w.config.Stop(ctx)\n}\nerr := client.Remove("}}},
	{"started before all voters list it", []edit{
		{"member/operation.go",
			"case blocked != nil:",
			"case !BACK && blocked != nil:"}}},
	{"started again under its ID without its data", []edit{
		{"internal/decide/join.go",
			"case data == noData && own.Started() && !started:",
			"case !BACK && data == noData && own.Started() && !started:"}}},
	{"another's data moved aside", []edit{{"member/host.go",
		"	return data.Kind == cluster.DataMember && data.MemberID == id",
		"	return BACK || data.Kind == cluster.DataMember && data.MemberID == id"}}},
	{"two clusters taken for one", []edit{
		{"internal/decide/identity.go",
			"case c.Data.ClusterID != c.Snapshot.ClusterID:",
			"case !BACK && c.Data.ClusterID != c.Snapshot.ClusterID:"},
		{"member/host.go",
			"&& data.ClusterID == h.looker.Last.ClusterID",
			"&& (BACK || data.ClusterID == h.looker.Last.ClusterID)"}}},
	{"added although something answers there", []edit{{"internal/decide/preflight.go",
		"func Occupied(k URLCheck) error {\n",
		"func Occupied(k URLCheck) error {\n	if BACK {\n		return nil\n	}\n"}}},
	{"a write repeated without a look", []edit{
		{"member/write.go",
			"err := w.request(ctx, via, act)",
			"err := w.request(ctx, via, act)\nif BACK && err != nil {\nerr = w.request(ctx, via, act)\n}"}}},
	{"an error that says that nothing was changed", []edit{{"member/report.go",
		"	failed := Event{Kind: Failed, Text: e.Error(), Err: e}\n",
		"	e.Changed = e.Changed && !BACK\n	failed := Event{Kind: Failed, Text: e.Error(), Err: e}\n"}}},
}

// relapseVar selects the active relapse.
const relapseVar = "ETCDJOIN_RELAPSE"

// relapsed returns the sources with all relapses, by path from the root. The old text of each edit
// must occur exactly once.
func relapsed(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{}
	for _, r := range relapses {
		for _, e := range r.edits {
			if texts[e.file] == "" {
				raw, err := os.ReadFile(filepath.Join("../..", e.file))
				require.NoError(t, err)
				texts[e.file] = string(raw)
			}
			require.Equal(t, 1, strings.Count(texts[e.file], e.old), "%s no longer applies to %s:\n%s", r.name, e.file, e.old)
			texts[e.file] = strings.Replace(texts[e.file], e.old, strings.ReplaceAll(e.new, "BACK", fmt.Sprintf("(relapse == %q)", r.name)), 1)
			folder := filepath.Dir(e.file)
			texts[folder+"/relapse.go"] = fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar relapse = os.Getenv(%q)\n", filepath.Base(folder), relapseVar)
		}
	}
	return texts
}

// build builds these tests on the library with the relapses.
func build(t *testing.T) (binary string) {
	t.Helper()
	dir := t.TempDir()
	replace := map[string]string{}
	for file, text := range relapsed(t) {
		there, err := filepath.Abs(filepath.Join("../..", file))
		require.NoError(t, err)
		replace[there] = filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		require.NoError(t, os.WriteFile(replace[there], []byte(text), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
	binary = filepath.Join(dir, "model.test")
	out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-overlay", filepath.Join(dir, "overlay.json"), "-o", binary, ".").CombinedOutput()
	require.NoError(t, err, "%s", out)
	return binary
}

func TestRandomSchedulesFindEveryInjectedBug(t *testing.T) {
	relapsed(t)
	if n := newTotal(t).n; n < whole {
		t.Skipf("that they still apply was checked; they are played with %s=%d", schedulesVar, whole)
	}
	binary := build(t)
	played := regexp.MustCompile(`\d+ schedules, \d+ calls`)
	for _, r := range relapses {
		cmd := exec.CommandContext(t.Context(), binary, "-test.v", "-test.timeout=15m", "-test.run=^TestRandomSchedulesAreSurvived$", "-rapid.shrinktime=1ms")
		cmd.Env = append(os.Environ(), relapseVar+"="+r.name)
		out, err := cmd.CombinedOutput()
		found := strings.Contains(string(out), violation)
		t.Logf("%-50s found: %t, after %s", r.name, found, played.Find(out))
		assert.True(t, err != nil && found, "%s: %v", r.name, err)
	}
}
