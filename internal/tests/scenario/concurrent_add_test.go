package scenario_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// etcd silently drops the second of two simultaneous adds. Both joins must finish soon, even if the
// abandoned request arrives late, and leave no extra member.
func TestJoinRepeatsAddDroppedByConcurrentAdd(t *testing.T) {
	for name, fault := range map[string]clustertest.Fault{
		"add is dropped":                      {},
		"add is delayed":                      {Late: 3 * time.Second},
		"add is delayed beyond all timeouts":  {Late: 13 * time.Second},
		"add is delayed on a lost connection": {Late: 5 * time.Second, Reconnect: true},
		"response is lost":                    {HangAfter: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				fake.SetLearnerLimit(2)
				fake.Fault(clustertest.OpAdd, 2, fault)
				began := time.Now()
				reported := map[string]member.Result{}
				var mu sync.Mutex
				var wg sync.WaitGroup
				for name, url := range map[string]string{"one": d, "another": "http://e:2380"} {
					wg.Go(func() {
						r, err := join(t.Context(), fake, url, name)
						assert.NoError(t, err)
						mu.Lock()
						defer mu.Unlock()
						reported[url] = r
					})
				}
				wg.Wait()
				assert.Less(t, time.Since(began), 9*time.Second+fault.Late)
				time.Sleep(time.Minute) // lets delayed requests arrive
				require.Len(t, fake.Members(), 5)
				for _, m := range fake.Members()[3:] {
					assert.False(t, m.Learner)
					assert.Equal(t, reported[m.PeerURLs[0]].Member.ID, m.ID)
				}
				var timedOut int
				for _, call := range fake.Calls() {
					if call.Op == clustertest.OpAdd && call.Err != nil {
						assert.ErrorIs(t, call.Err, context.DeadlineExceeded)
						timedOut++
					}
				}
				assert.Positive(t, timedOut, "at least one add must time out")
			})
		})
	}
}
