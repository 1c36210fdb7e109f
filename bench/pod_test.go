package main

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

func TestPodIsComparedWithSkipSealAndKubeadm(t *testing.T) {
	var first, all result
	for w, figures := range map[string][2]float64{ours.name: {9280, 40}, unsealed.name: {8000, 20}, kubeadm.name: {4640, 4000}} {
		first.add(largePod, serveTimeWithWait, "ms", method{name: w}, figures[0])
		first.add(largePod, longestStall, "ms", method{name: w}, figures[1])
		first.add(largePod, failedWrites, "", method{name: w}, 0)
	}
	all.merge(first)
	all.merge(first)
	r := &report{Results: []result{all}}
	assert.Contains(t, r.markdown(), "| "+largePod+": time until it serves | 9280 (2 of 2) | 8000 (2 of 2) | 4640 (2 of 2) | 1.16 | 2.00 |\n"+
		"| ↳ "+longestStall+" | 40 (0 in 2) | 20 (0 in 2) | 4000 (0 in 2) | 2.00 | 0.01 |\n")
	assert.Empty(t, r.stallTable(), "that table has the joins with a child process")
	assert.Contains(t, r.goalTable(), "at most 2 × SkipSeal's | 40 ms (2.00 ×) | 40 ms | reached |")
	assert.Contains(t, r.goalTable(), "at most 1.15 × SkipSeal's | 9280 ms (1.16 ×) | 9200 ms | **missed** |")
}

func TestPodScenarioIsSkippedWithReasonIfTestHostsCannotRun(t *testing.T) {
	o, err := parse([]string{"-scenario=pod"})
	require.NoError(t, err)
	etcdtest.Binary(t, o.etcd) // its build needs the real PATH
	otherSystem := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(otherSystem, "uname"), []byte("#!/bin/sh\necho Darwin arm64\n"), 0o700))
	t.Setenv("PATH", otherSystem+string(os.PathListSeparator)+os.Getenv("PATH"))

	res, err := o.runScenario(t.Context(), o.scenarios[0], io.Discard)
	require.NoError(t, err)
	assert.False(t, res.Complete, "-resume must try it again")
	assert.Contains(t, (&report{Results: []result{res}}).markdown(), "The scenario `pod` was skipped: the test hosts need Linux on x86_64.")
}
