package scenario_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// Every host calls Join at boot, while all servers are down.
func TestJoinRestartsAllMembersAfterPowerCut(t *testing.T) {
	urls := []string{a, b, c, d, "http://10.0.0.5:2380"}
	for _, size := range []int{1, 2, 3, 5} {
		for name, apart := range map[string]time.Duration{"at once": 0, "one after the other": 10 * time.Second} {
			t.Run(fmt.Sprintf("%d hosts boot %s", size, name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake := clustertest.New(urls[:size]...)
					for id := range size {
						fake.Kill(cluster.ID(id + 1))
					}
					time.Sleep(time.Minute)
					done := make(chan error, size)
					for i, url := range urls[:size] {
						go func() {
							time.Sleep(time.Duration(i) * apart)
							done <- boot(t.Context(), fake, url, fmt.Sprintf("m%d", i+1))
						}()
					}
					for range size {
						assert.NoError(t, <-done)
					}
					assert.Empty(t, fake.Writes(), "a restart must not change the membership")
				})
			})
		}
	}
}

// boot calls Join, as a host does at every boot.
func boot(ctx context.Context, fake *clustertest.Cluster, url, name string) error {
	host := fake.Host(url)
	j, err := learner.NewJoiner(fake, name, member.Config{Start: host.Start, Stop: host.Stop, DataDir: host, StallTimeout: time.Minute})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	_, err = j.Join(ctx, url)
	return err
}

func TestRestartWhileClusterIsDownPassesEmptyInitialCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a)
		fake.Kill(1)
		host := fake.Host(a)
		var specs []member.StartSpec
		j, err := learner.NewJoiner(fake, "m1", member.Config{DataDir: host, Start: func(ctx context.Context, s member.StartSpec) error {
			specs = append(specs, s)
			return host.Start(ctx, s)
		}})
		require.NoError(t, err)
		_, err = j.Join(timeoutContext(t, time.Minute), a)
		require.NoError(t, err)
		require.NotEmpty(t, specs)
		assert.Equal(t, member.StartSpec{Name: "m1", MemberID: 1, ClusterID: clustertest.ClusterID, PeerURLs: []string{a}, Restart: true}, specs[0])
	})
}

func TestJoinStartsNoServerOnEmptyOrDamagedDataWhileClusterIsDown(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*clustertest.Host)
		want    error
	}{
		"empty":   {func(h *clustertest.Host) { h.Wipe() }, cluster.ErrUnreachable},
		"damaged": {func(h *clustertest.Host) { h.Damage("bad magic") }, member.ErrDataDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				for id := range 3 {
					fake.Kill(cluster.ID(id + 1))
				}
				tc.prepare(fake.Host(a))
				err := boot(t.Context(), fake, a, "m1")
				require.ErrorIs(t, err, tc.want)
				assert.Zero(t, fake.Count(clustertest.OpStart))
			})
		})
	}
}

// The hosts use Step, Add followed by Join, or VotingJoiner. Each method must set StartSpec.Restart, even
// an Add for a running member.
func TestEveryJoinMethodRestartsMembersAfterPowerCut(t *testing.T) {
	urls := []string{a, b, c}
	for how, bootHost := range map[string]func(context.Context, *clustertest.Cluster, string, string, member.Config) error{
		"Step": func(ctx context.Context, fake *clustertest.Cluster, name, url string, config member.Config) error {
			return stepThrough(ctx, fake, name, url, config)
		},
		"Add, then Join": func(ctx context.Context, fake *clustertest.Cluster, name, url string, config member.Config) error {
			j, err := learner.NewJoiner(fake, name, member.Config{DataDir: config.DataDir})
			if err != nil {
				return err
			}
			for range 2 {
				spec, err := j.Add(ctx, url)
				if err != nil {
					return err
				}
				if err := config.Start(ctx, spec); err != nil {
					return err
				}
				if _, err = j.Join(ctx, url); err != nil {
					return err
				}
			}
			return nil
		},
		"VotingJoiner": func(ctx context.Context, fake *clustertest.Cluster, name, url string, config member.Config) error {
			j, err := member.NewVotingJoiner(fake, name, config)
			if err != nil {
				return err
			}
			_, err = j.Join(ctx, url)
			return err
		},
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(urls...)
				done := make(chan error, len(urls))
				for i := range urls {
					fake.Kill(cluster.ID(i + 1))
				}
				for i, url := range urls {
					host := fake.Host(url)
					go func() {
						done <- bootHost(t.Context(), fake, fmt.Sprintf("m%d", i+1), url, member.Config{DataDir: host, Start: func(ctx context.Context, s member.StartSpec) error {
							assert.True(t, s.Restart)
							return host.Start(ctx, s)
						}})
					}()
				}
				for range urls {
					assert.NoError(t, <-done)
				}
				assert.Len(t, fake.LiveVoters(), 3)
				assert.Empty(t, fake.Writes())
			})
		})
	}
}

// While all endpoints are down, Join starts the server on data of a removed member or of another cluster.
// Once the endpoints respond, the same call must fail, or with Rejoin replace the removed member.
func TestJoinDetectsRemovedMemberOrForeignDataOnceClusterResponds(t *testing.T) {
	for name, tc := range map[string]struct {
		clusterID cluster.ID
		rejoin    bool
		want      error // nil if the join succeeds
	}{
		"data of a removed member":              {clustertest.ClusterID, false, member.ErrRemoved},
		"data of a removed member, with Rejoin": {clustertest.ClusterID, true, nil},
		"data of another cluster":               {0xbad, false, member.ErrForeignData},
		"data of another cluster, with Rejoin":  {0xbad, true, member.ErrForeignData},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				host := fake.Host(d)
				host.SetData(tc.clusterID, 9)
				for id := range 3 {
					fake.Kill(cluster.ID(id + 1))
					time.AfterFunc(time.Duration(20+id)*time.Second, func() { fake.Restart(cluster.ID(id + 1)) })
				}
				_, err := join(timeoutContext(t, 10*time.Minute), fake, d, "new", func(c *member.Config) { c.Rejoin, c.Exited = tc.rejoin, host.Exited })
				assert.Equal(t, 1, min(1, fake.Count(clustertest.OpStart)), "the Start hook must be called")
				if tc.want != nil {
					require.ErrorIs(t, err, tc.want)
					assert.Empty(t, fake.Writes())
					return
				}
				require.NoError(t, err)
				assert.Len(t, fake.LiveVoters(), 4)
			})
		})
	}
}

func TestServerExitEndsJoinWhileClusterIsDown(t *testing.T) {
	for name, dead := range map[string]int{"all voters are down": 3, "there is no quorum": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				for id := range dead {
					fake.Kill(cluster.ID(id + 1))
				}
				began := time.Now()
				_, err := join(timeoutContext(t, time.Hour), fake, a, "m1", func(c *member.Config) {
					c.Start = func(context.Context, member.StartSpec) error { return nil }
					c.Exited = func(context.Context) *cluster.ExitError {
						return &cluster.ExitError{Code: 1, Output: "listen tcp 10.0.0.1:2380: bind: address already in use"}
					}
				})
				require.ErrorContains(t, err, "choose a free port in listen-")
				assert.Less(t, time.Since(began), 10*time.Second)
			})
		})
	}
}
