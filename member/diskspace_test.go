package member_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

const mib = 1 << 20

// sizedDisk is a data directory that reports its free space.
type sizedDisk struct {
	member.DataDir
	data, log int64
	err       error
}

func (d sizedDisk) FreeSpace(context.Context) (data, log int64, err error) {
	return d.data, d.log, d.err
}

func (d sizedDisk) configure(c *member.Config) {
	d.DataDir = c.DataDir
	c.DataDir = d
}

var almostFullDisk = sizedDisk{data: 70 * mib, log: -1}

// collectWarningsBeforeChange collects the warnings that precede the first request for a change.
func collectWarningsBeforeChange(fake *clustertest.Cluster, lines *[]string) func(*member.Config) {
	return func(c *member.Config) {
		c.Observe = func(e member.Event) {
			if e.Kind == member.Warned && fake.Count(clustertest.OpAdd)+fake.Count(clustertest.OpRemove) == 0 {
				*lines = append(*lines, e.Text)
			}
		}
	}
}

func TestPlanAndJoinWarnBeforeAddOnlyIfDiskIsTooSmall(t *testing.T) {
	for name, tc := range map[string]struct {
		disk     sizedDisk
		database int64
		want     string // "" for no warning
	}{
		"room for one log file":           {almostFullDisk, 0, "data directory has 70.0 MiB free"},
		"no room for new writes":          {sizedDisk{data: 124 * mib, log: -1}, 0, "data directory has 124.0 MiB free"},
		"room for the log and new writes": {sizedDisk{data: 160 * mib, log: -1}, 0, ""},
		"the disk is read-only":           {sizedDisk{err: syscall.EROFS}, 0, "if the disk is read-only for etcd too, mount it for writing"},
		"no room for the database":        {sizedDisk{data: 200 * mib, log: -1}, 100 * mib, "data directory has 200.0 MiB free"},
		"the log has its own disk":        {sizedDisk{data: 140 * mib, log: 130 * mib}, 100 * mib, ""},
		"the disk of the log is full":     {sizedDisk{data: 200 * mib, log: 0}, 0, "write-ahead log has 0 B free"},
		"the free space is unreadable":    {sizedDisk{err: assert.AnError}, 0, "cannot check the free disk space"},
		"the system lacks that feature":   {sizedDisk{err: errors.ErrUnsupported}, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 2, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				fake.SetDatabase(tc.database)
				var warnings []string
				joiner := joinerAt(t, fake, "new", newPeerURL, tc.disk.configure, collectWarningsBeforeChange(fake, &warnings))
				plan, err := joiner.Plan(ctx, newPeerURL)
				require.NoError(t, err)
				_, err = joiner.Join(ctx, newPeerURL)
				require.NoError(t, err)
				assert.ElementsMatch(t, plan.Warnings, warnings)
				assert.Equal(t, tc.want == "", len(warnings) == 0, warnings)
				assert.Contains(t, fmt.Sprint(warnings), tc.want)
			})
		})
	}
}

func TestReplaceInPlaceOnAlmostFullDiskWarnsOfArchiveBeforeMayRemove(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		var warnings []string
		rejoin := func(c *member.Config) {
			c.Rejoin = true
			c.MayRemove = func(context.Context, cluster.Member) error {
				assert.Regexp(t, "70.0 MiB free.*archived data", warnings)
				return nil
			}
		}
		_, err := joinerAt(t, fake, "m3", peerURL(3), rejoin, almostFullDisk.configure, collectWarningsBeforeChange(fake, &warnings)).Replace(ctx, 3, peerURL(3))
		require.NoError(t, err)
		assert.Equal(t, 1, strings.Count(fmt.Sprint(warnings), "MiB free"), warnings)
	})
}

func TestJoinOnAlmostFullDiskWarnsOnceIfAnyCallHasAddedLearner(t *testing.T) {
	for _, addedBefore := range []bool{false, true} {
		withVoters(t, 1, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			if addedBefore {
				fake.AddRaw(cluster.Member{PeerURLs: []string{newPeerURL}, Learner: true})
			}
			var warnings []string
			require.NoError(t, joinWithin(t, fake, time.Minute, almostFullDisk.configure, collectWarnings(&warnings)))
			assert.Equal(t, 1, strings.Count(fmt.Sprint(warnings), "MiB free"), warnings)
		})
	}
}

// The voter's log files and database exist already.
func TestRestartOnAlmostFullDiskGivesNoWarning(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.Kill(3)
		var warnings []string
		_, err := joinerAt(t, fake, "m3", peerURL(3), almostFullDisk.configure, collectWarnings(&warnings)).Join(ctx, peerURL(3))
		require.NoError(t, err)
		assert.Empty(t, warnings)
	})
}
