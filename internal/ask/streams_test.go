package ask

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestStreamsCountAsAbsentOnlyIfWitnessMustHaveNoticedThem(t *testing.T) {
	const usual, rare, never = 5 * time.Second / 3, 20 * time.Second, 24 * time.Hour
	for name, tc := range map[string]struct {
		toWitness, toVoter, disconnects time.Duration // the interval of each counter
		want                            []streamState // the result can depend on the phase
	}{
		"default timeout":                {usual, usual, never, []streamState{flowing}},
		"closed port":                    {never, usual, never, []streamState{absent}},
		"closed port, one lost dial":     {never, usual, time.Minute, []streamState{absent}},
		"long timeout":                   {rare, rare, never, []streamState{flowing, unproven}},
		"only the voter has a long one":  {rare, usual, 5100 * time.Millisecond, []streamState{flowing, unproven}},
		"closed port and a long timeout": {never, rare, never, []streamState{unproven}},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			for range 100 {
				time.Sleep(370 * time.Millisecond)
				got := awaitHeartbeat(t.Context(), func() (streamSample, error) {
					count := func(interval time.Duration) uint64 { return uint64(time.Since(began) / interval) }
					return streamSample{count(tc.toWitness), count(tc.toVoter), count(tc.disconnects)}, nil
				})
				assert.Contains(t, tc.want, got, name)
			}
		})
	}
}

func TestFailedRequestShowsNothingAboutStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		closedPort := func() (streamSample, error) { return streamSample{toVoter: uint64(time.Since(began))}, nil }
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.Equal(t, unreadable, awaitHeartbeat(ctx, closedPort))
		assert.Equal(t, unreadable, awaitHeartbeat(t.Context(), func() (streamSample, error) { return streamSample{}, errors.New("404") }))
	})
}
