package etcdtest

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestWriteReportMeasuresStallPerWriter(t *testing.T) {
	failed := errors.New("no answer")
	var r WriteReport
	r.add([]Write{
		{Begin: 0, End: 1 * time.Second},
		{Begin: 1 * time.Second, End: 3 * time.Second, Err: failed},
		{Begin: 3 * time.Second, End: 5 * time.Second},
	})
	r.add([]Write{
		{Begin: 0, End: 2 * time.Second},
		{Begin: 2 * time.Second, End: 5 * time.Second, Err: failed},
	})
	assert.Equal(t, WriteReport{Acknowledged: 3, Failed: 2, LongestStall: 4 * time.Second}, r)
}

// With GOARCH=386, an int holds at most 2.1 seconds in nanoseconds.
func TestHistoryMergesWritersByStartTimeIfWritesAreSecondsApart(t *testing.T) {
	first, second, third := Write{Begin: 0}, Write{Begin: 3 * time.Second}, Write{Begin: 6 * time.Second}
	w := &Writers{stop: make(chan struct{}), done: [][]Write{{first, third}, {second}}}
	assert.Equal(t, []Write{first, second, third}, w.History())
}
