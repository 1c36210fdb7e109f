package join_test

import (
	"context"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// joinTimes holds the times of one join, measured from the add.
type joinTimes struct{ promoted, serving, opened time.Duration }

// BenchmarkJoin compares the library with two baselines that poll every millisecond. "raw" retries the
// promotion. "safe" retries a linearizable read through the learner and then promotes. Only the ratios
// are meaningful.
func BenchmarkJoin(b *testing.B) {
	for name, mib := range map[string]int{"empty": 0, "64MiB": 64} {
		b.Run(name, func(b *testing.B) {
			c := etcdtest.Start(b, 1, etcdtest.WithVersion("3.7.5"))
			c.PutMiB(mib)
			if mib > 0 {
				c.PutIndex(12_000)
			}
			methods := map[string]func(*testing.B, *etcdtest.Cluster, *etcdtest.Server) joinTimes{
				"library": joinOnce, "safe": safeBaseline, "raw": rawBaseline,
			}
			got := map[string][]joinTimes{}
			for b.Loop() {
				for method, join := range methods {
					s := c.NewServer("joiner")
					got[method] = append(got[method], join(b, c, s))
					removeAgain(b, c, s)
				}
			}
			report(b, got)
		})
	}
}

func report(b *testing.B, got map[string][]joinTimes) {
	promoted := func(m joinTimes) time.Duration { return m.promoted }
	for method, ms := range got {
		b.Logf("%-4s added to promoted: median %s of %v", method, median(ms, promoted), len(ms))
		b.ReportMetric(float64(median(ms, promoted).Milliseconds()), method+"-promoted-ms")
	}
	safe := median(got["safe"], promoted).Seconds()
	b.ReportMetric(median(got["library"], promoted).Seconds()/safe, "library/safe")
	b.ReportMetric(median(got["raw"], promoted).Seconds()/safe, "raw/safe")
	serving := median(got["library"], func(m joinTimes) time.Duration { return m.serving })
	opened := median(got["library"], func(m joinTimes) time.Duration { return m.opened })
	b.Logf("library, added to serving: median %s; the port opened after %s", serving, opened)
	b.ReportMetric(serving.Seconds()/opened.Seconds(), "serving/opened")
}

func median(ms []joinTimes, of func(joinTimes) time.Duration) time.Duration {
	var ds []time.Duration
	for _, m := range ms {
		ds = append(ds, of(m))
	}
	slices.Sort(ds)
	return ds[len(ds)/2]
}

// firstResponseTime polls the server's client port and sends the time of its first response.
func firstResponseTime(ctx context.Context, s *etcdtest.Server) <-chan time.Time {
	at := make(chan time.Time, 1)
	go func() {
		if s.WaitServing(ctx) == nil {
			at <- time.Now()
		}
	}()
	return at
}

func joinOnce(b *testing.B, c *etcdtest.Cluster, s *etcdtest.Server) joinTimes {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	var opened <-chan time.Time
	client := cluster.NewClient(c.ClientFor(c.Servers()...), cluster.ClientConfig{})
	defer client.Close()
	j, err := learner.NewJoiner(client, s.Name, member.Config{Start: func(_ context.Context, spec member.StartSpec) error {
		defer func() { opened = firstResponseTime(ctx, s) }()
		return s.Start(spec.InitialCluster)
	}})
	require.NoError(b, err)
	r, err := j.Join(ctx, s.PeerURL)
	require.NoError(b, err)
	return joinTimes{promoted: r.Promoted.Sub(r.Added), serving: r.Serving.Sub(r.Added), opened: (<-opened).Sub(r.Added)}
}

func safeBaseline(b *testing.B, c *etcdtest.Cluster, s *etcdtest.Server) joinTimes {
	return baselineJoin(b, c, s, func(ctx context.Context) bool {
		ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
		defer cancel()
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.PeerURL+"/downgrade/enabled", nil)
		require.NoError(b, err)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
}

func rawBaseline(b *testing.B, c *etcdtest.Cluster, s *etcdtest.Server) joinTimes {
	return baselineJoin(b, c, s, func(context.Context) bool { return true })
}

func baselineJoin(b *testing.B, c *etcdtest.Cluster, s *etcdtest.Server, ready func(context.Context) bool) joinTimes {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	id := c.AddLearner(s)
	added := time.Now()
	require.NoError(b, s.Start(c.InitialCluster(s)))
	for !ready(ctx) {
		require.NoError(b, ctx.Err())
		time.Sleep(time.Millisecond)
	}
	for {
		if _, err := c.Client().MemberPromote(ctx, id); err == nil {
			break
		}
		require.NoError(b, ctx.Err())
		time.Sleep(time.Millisecond)
	}
	m := joinTimes{promoted: time.Since(added)}
	require.NoError(b, s.WaitServing(ctx))
	return m
}

// removeAgain removes the joiner, so that the next join starts with one voter.
func removeAgain(b *testing.B, c *etcdtest.Cluster, s *etcdtest.Server) {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	for {
		list, err := c.Client().MemberList(ctx)
		require.NoError(b, err)
		if len(list.Members) == 1 {
			break
		}
		for _, m := range list.Members {
			if slices.Contains(m.PeerURLs, s.PeerURL) {
				_, _ = c.Client().MemberRemove(ctx, m.ID) // etcd refuses the removal for 5 s after a promotion
			}
		}
		time.Sleep(200 * time.Millisecond)
	}
	s.Kill()
	s.Wipe()
}
