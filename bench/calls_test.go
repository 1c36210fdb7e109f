package main

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/tests/level"
)

func TestEachCallHasFigureForLibraryAndBaseline(t *testing.T) {
	level.Need(t, level.Large)
	t.Cleanup(loopback.CloseIdleConnections)
	measured := pick(level.Has(level.All), calls, calls[:3]) // the others take two minutes
	o, err := parse([]string{"-runs=1"})
	require.NoError(t, err)
	res, err := o.runScenario(t.Context(), scenario{run: func(b *bench) { b.foundAndMeasure(measured) }}, io.Discard)
	require.NoError(t, err)

	tables := (&report{Results: []result{res}}).callsTable()
	t.Log(tables)
	const both = `( \| [0-9.]+ \([01] of 1\)){2} \| [0-9.e+]+ \|`
	assert.Regexp(t, "founding, "+emptyCluster+both, tables)
	for _, c := range measured {
		assert.Regexp(t, c.title+", "+thousandWrites+both, tables)
	}
	assert.Regexp(t, downtime+`( \| [0-9.]+){3} \|`, tables)
}

func TestCallsUnderWritesHaveStallForLibraryAndBaseline(t *testing.T) {
	level.Need(t, level.Large)
	t.Cleanup(loopback.CloseIdleConnections)
	measured := pick(level.Has(level.All), callsUnderWrites, callsUnderWrites[3:4]) // the others take two minutes
	o, err := parse([]string{"-runs=1"})
	require.NoError(t, err)
	res, err := o.runScenario(t.Context(), scenario{run: func(b *bench) { b.measureUnderWrites(thousandWrites, putThousandWrites, measured) }}, io.Discard)
	require.NoError(t, err)

	tables := (&report{Results: []result{res}}).callsTable()
	t.Log(tables)
	for _, c := range measured {
		assert.Regexp(t, c.title+", "+thousandWrites+`.*\n(.*\n)?\| ↳ `+callStall+`( \| [0-9.]+ \(\d+ in 1\)){2} \| [0-9.e+]+ \|`, tables)
	}
}

func TestRefusedPublishRequestIsNoPublishWait(t *testing.T) {
	line := func(err string) string {
		return `{"msg":"` + logPublishFailed + `","error":"etcdserver: ` + err + "\"}\n"
	}
	assert.Equal(t, 1, publishWaits(line("too many requests")+line("request timed out, possibly due to connection lost")))
}

func TestDowntimeHasOwnRowAndGoal(t *testing.T) {
	for down, goal := range map[float64]string{1300: "1300 ms (1.30 ×) | 1300 ms | reached", 1301: "1301 ms (1.30 ×) | 1300 ms | **missed**"} {
		var res result
		res.add("restart", callTime, "ms", ours, 9000)
		res.add("restart", callWaits, "", ours, 1)
		res.add("restart", downtime, "ms", ours, down)
		res.add("restart", callTime, "ms", unchecked, 1500)
		res.add("restart", callWaits, "", unchecked, 0)
		res.add("restart", downtime, "ms", unchecked, 1000)
		r := &report{Results: []result{res}}
		assert.Contains(t, r.markdown(), "| restart | 9000 (1 of 1) | 1500 (0 of 1) | 6.00 |\n| ↳ "+downtime+" | "+number(down, "")+" | 1000 | 1.30 |\n")
		assert.Contains(t, r.goalTable(), "restart: "+downtime+", at most 1.3 × the baseline's | "+goal+" |")
	}
}

func TestDowntimeOmitsChecksBeforeStopAndLastsUntilServerServes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		longest := longestOutage(t.Context(), func(context.Context) bool { return !down.Load() }, func() {
			time.Sleep(time.Minute)
			down.Store(true)
			time.AfterFunc(time.Second, func() { down.Store(false) }) // after the call has returned
		})
		assert.InDelta(t, time.Second, longest, float64(2*probePause))
	})
}

func TestDefaultRunIncludesReplayedLogAndCallsWith512MiB(t *testing.T) {
	o, err := parse(nil)
	require.NoError(t, err)
	assert.Subset(t, o.scenarios.names(), []string{"small", "calls", "calls-large", "replayed"})
	assert.Equal(t, 512, o.largest)
}
