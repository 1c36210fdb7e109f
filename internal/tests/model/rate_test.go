package model

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestProgressHasRateOfCatchUp(t *testing.T) {
	level.Need(t, level.Medium)
	forEntryPoints(t, entryPoints, func(t *testing.T, call entryPoint) {
		c := threeVoters()
		runLearner(t, c)
		c.ApplyRate(newID, 10)
		c.Put(4000)
		time.Sleep(time.Second)
		var rate float64
		config := member.Config{Start: c.Start, Observe: func(e member.Event) {
			if e.Kind == member.Progressed && e.Progress.Rate > 0 {
				rate = e.Progress.Rate
			}
		}}
		client := &wrap.Revisions{Cluster: c, Of: make([]int64, newID), Change: learnerRespondsFirst}
		require.Error(t, call(within(t, 200*time.Second), newProgram(t, client, config)))
		assert.InDelta(t, 10, rate, 2)
	})
}
