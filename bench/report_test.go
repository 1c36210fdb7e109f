package main

import (
	"context"
	"image/png"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// addJoins adds made-up joins: the given times without the publish wait, and others with it.
func addJoins(res *result, scenario string, w method, withWait int, withoutWait ...float64) {
	for _, took := range withoutWait {
		res.add(scenario, serveTime, "ms", w, took)
	}
	for range withWait {
		res.add(scenario, serveTimeWithWait, "ms", w, 7050)
	}
}

func TestTablesSeparateJoinsWithPublishWait(t *testing.T) {
	for name, c := range map[string]struct {
		withWait        int
		withoutWait     []float64
		time, all, goal string
	}{
		"at the limit":      {9, []float64{1100, 1175, 1300}, "1175", "7050 (9 of 12)", "1175 ms (1.18 ×) | 1175 ms | reached"},
		"above the limit":   {9, []float64{1100, 1176, 1300}, "1176", "7050 (9 of 12)", "1176 ms (1.18 ×) | 1175 ms | **missed**"},
		"slow without wait": {9, []float64{7100, 7200, 7300}, "7200", "7050 (9 of 12)", "7200 ms (7.20 ×) | 1175 ms | **missed**"},
		"two without wait":  {10, []float64{900, 900}, "900", "7050 (10 of 12)", " |  | not judged: too few joins without the wait"},
		"all with wait":     {12, nil, "", "7050 (12 of 12)", " |  | not judged: too few joins without the wait"},
		"eleven rounds":     {8, []float64{900, 900, 900}, "900", "7050 (8 of 11)", " |  | not judged: fewer than 12 rounds"},
	} {
		t.Run(name, func(t *testing.T) {
			res := result{Complete: true}
			addJoins(&res, ofSize(64), ours, c.withWait, c.withoutWait...)
			addJoins(&res, ofSize(64), safe, 8, 900, 990, 1010, 1100)
			r := &report{Results: []result{res}}
			assert.Contains(t, r.markdown(), "| 64 MiB | "+c.all+" |  | 7050 (8 of 12) |  |  | 1.00 |")
			assert.Contains(t, r.markdown(), withoutWaitTitle+" | "+c.time+" |  | 1000 |")
			assert.Contains(t, r.goalTable(), "1.05 × the oracle's plus 125 ms | "+c.goal+" |\n")
		})
	}
}

func TestScenarioHasOneRowIfAllOrNoJoinsHadPublishWait(t *testing.T) {
	var res result
	addJoins(&res, fourthMember, ours, 12)
	addJoins(&res, emptyCluster, ours, 0, 140)
	tables := (&report{Results: []result{res}}).markdown()
	assert.Contains(t, tables, "| "+fourthMember+" | 7050 (12 of 12) |")
	assert.Contains(t, tables, "| empty cluster | 140 (0 of 1) |")
	assert.NotContains(t, tables, withoutWaitTitle)
}

func TestTablesCountFailedWritesAndCalls(t *testing.T) {
	var res result
	for _, failed := range []float64{0, 0, 2} {
		res.add(ordinaryLoad, longestStall, "ms", ours, 39)
		res.add(ordinaryLoad, failedWrites, "", ours, failed)
		res.add(ordinaryLoad, longestStall, "ms", kubeadm, 8000)
		res.add(ordinaryLoad, failedWrites, "", kubeadm, 2)
	}
	res.add("catch-up", leaderCalls, "", ours, 632)
	tables := (&report{Results: []result{res}}).markdown()
	assert.Contains(t, tables, "| 39 (2 in 3) | 8000 (6 in 3) |  |  |  | 0.0049 |  |")
	assert.Contains(t, tables, "| catch-up: calls to the leader | 632 |")
}

func TestGoalAtDistanceDependsOnKubeadm(t *testing.T) {
	res := result{Name: "distance", Machine: "another machine"}
	addJoins(&res, distantThird, ours, 0, 3000)
	addJoins(&res, distantThird, kubeadm, 0, 2000)
	addJoins(&res, distantThird, safe, 0, 1000)
	r := &report{Results: []result{res}}
	assert.Contains(t, r.markdown(), "| 3000 (0 of 1) | 2000 (0 of 1) | 1000 (0 of 1) |  | 1.50 | 3.00 |")
	assert.Contains(t, r.goalTable(), "at most 1.45 × kubeadm's | 3000 ms (1.50 ×) | 2900 ms | **missed** |")
	assert.Contains(t, r.markdown(), "The scenario `distance` was measured later, on another machine.")
}

func TestStallGoalIsJudgedWithAndWithoutPublishWait(t *testing.T) {
	var res result
	for w, stall := range map[*method]float64{&ours: 37, &safe: 30} {
		addJoins(&res, ordinaryLoad, *w, 9, 6000, 6000, 6000)
		res.add(ordinaryLoad, stallWithoutWait, "ms", *w, 30)
		res.add(ordinaryLoad, longestStall, "ms", *w, stall)
		res.add(ordinaryLoad, failedWrites, "", *w, 0)
	}
	res.add(ordinaryLoad, longestStall, "ms", none, 20)
	res.add(ordinaryLoad, failedWrites, "", none, 0)
	r := &report{Results: []result{res}}
	assert.Contains(t, r.stallTable(), "| 37 (0 in 1) |  | 30 (0 in 1) |  | 20 (0 in 1) |  | 1.23 |")
	assert.Contains(t, r.stallTable(), withoutWaitTitle+" | 30 |  | 30 |")
	assert.Contains(t, r.goalTable(), stallWithoutWait+", at most 1.2 × the oracle's | 30 ms (1.00 ×) | 36 ms | reached |")
	assert.Contains(t, r.goalTable(), longestStall+", at most 1.2 × the oracle's | 37 ms (1.23 ×) | 36 ms | **missed** |")
}

func TestBothLoadsHaveTheSameGoals(t *testing.T) {
	goalsOf := func(scenario string) string {
		var res result
		for _, w := range compared {
			addJoins(&res, scenario, w, 9, 6000, 6000, 6000)
			for _, what := range []string{longestStall, stallWithoutWait, failedWrites} {
				res.add(scenario, what, "ms", w, 30)
			}
		}
		r := &report{Results: []result{res}}
		require.Len(t, r.judge(), 4)
		return strings.ReplaceAll(r.goalTable(), scenario, "")
	}
	assert.Equal(t, goalsOf(saturatingLoad), goalsOf(ordinaryLoad))
}

func TestWriteRateCoversOnlyTheJoinOrTheWholeTraceWithoutOne(t *testing.T) {
	steps := slices.Concat(slices.Repeat([]int{20}, 10), []int{20, 0, 0, 0, 5}, slices.Repeat([]int{20}, 5))
	res := result{Traces: []trace{
		{Scenario: ordinaryLoad, Method: kubeadm.name, ServesMs: 450, Acknowledged: steps},
		{Scenario: ordinaryLoad, Method: none.name, Acknowledged: slices.Repeat([]int{17}, 30)},
	}}
	res.add(ordinaryLoad, longestStall, "ms", kubeadm, 300)
	assert.Contains(t, (&report{Results: []result{res}}).rateTable(), "| "+ordinaryLoad+" | 170 |  | 50 |  |  |")
}

func TestSizesAreSortedAndExcludeLargerClusters(t *testing.T) {
	var res result
	for _, scenario := range []string{saturatingLoad, ordinaryLoad, ofSize(512), fourthMember, ofSize(64), thousandWrites, emptyCluster} {
		addJoins(&res, scenario, ours, 1, 900)
	}
	assert.Equal(t, []string{emptyCluster, thousandWrites, ofSize(64), ofSize(512), ordinaryLoad, saturatingLoad}, (&report{Results: []result{res}}).bySize())
}

func TestWritesPlotShowsJoinWithMedianStall(t *testing.T) {
	var res result
	for _, stall := range []float64{10, 90, 40, 20} {
		res.Traces = append(res.Traces, trace{Scenario: ordinaryLoad, Method: ours.name, StallMs: stall, Acknowledged: []int{1}})
	}
	strips := (&report{Results: []result{res}}).writesPicture(ordinaryLoad, "").strips
	require.Len(t, strips, 1)
	assert.Equal(t, "etcdjoin: longest write stall 0.03 s (median of all joins)", strips[0].Title.Text)
}

func TestSavedSamplesRenewTablesAndPlots(t *testing.T) {
	dir := t.TempDir()
	samples, readme := filepath.Join(dir, "samples.json"), filepath.Join(dir, "README.md")
	res := result{Name: "writes", Traces: []trace{{Scenario: ordinaryLoad, Method: kubeadm.name, Acknowledged: slices.Repeat([]int{90, 0}, 20)}}}
	addJoins(&res, ordinaryLoad, ours, 9, 5900, 6000, 6100)
	saved := &report{Results: []result{res}}
	require.NoError(t, saved.save(samples))
	require.NoError(t, os.WriteFile(readme, []byte(fromHere+toHere), 0o600))

	o, err := parse([]string{"-from", samples, "-markdown", readme, "-plot", dir})
	require.NoError(t, err)
	var printed strings.Builder
	require.NoError(t, o.run(t.Context(), &printed))
	assert.Contains(t, printed.String(), "| goal |")

	written, err := os.ReadFile(readme)
	require.NoError(t, err)
	assert.Contains(t, string(written), saved.markdown())
	assert.NotContains(t, string(written), "| goal |")
	assert.Contains(t, string(written), "The scenario `writes` is incomplete.")
	for _, name := range []string{"writes.png", "join-time.png"} {
		assert.Contains(t, string(written), "(plots/"+name+")")
		image, err := os.Open(filepath.Join(dir, name))
		require.NoError(t, err)
		_, err = png.Decode(image)
		require.NoError(t, err)
		require.NoError(t, image.Close())
	}
}

func TestResumeMeasuresOnlyIncompleteScenarios(t *testing.T) {
	o := options{json: filepath.Join(t.TempDir(), "samples.json")}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var ran []string
	for _, name := range []string{"first", "second", "third"} {
		o.scenarios = append(o.scenarios, scenario{name: name, run: func(b *bench) {
			ran = append(ran, name)
			b.result.add(name, serveTime, "ms", ours, float64(len(ran)))
			if name == "second" {
				saved, err := readReport(o.json)
				b.must(err)
				assert.True(t, saved.complete("first"), "a scenario must be saved before the next one starts")
				interrupt()
				b.must(b.Context().Err())
			}
		}})
	}
	require.ErrorIs(t, o.run(ctx, io.Discard), context.Canceled)

	o.resume = true
	require.NoError(t, o.run(t.Context(), io.Discard))
	assert.Equal(t, []string{"first", "second", "second", "third"}, ran)
	saved, err := readReport(o.json)
	require.NoError(t, err)
	assert.Equal(t, sample{1}, saved.sample("first", serveTime, ours))
	assert.Equal(t, sample{3}, saved.sample("second", serveTime, ours))

	o.etcd = "3.5.37"
	assert.ErrorContains(t, o.run(t.Context(), io.Discard), "but this run has etcd 3.5.37")
}
