package recovery_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// stopAndBackUp causes a quorum loss and follows steps 2 and 3 of the runbook's recovery.
func (s *site) stopAndBackUp() {
	inParallel(s.hosts[1:], (*host).stop)
	survivor := s.hosts[0]
	assert.Contains(s.t, survivor.run(procedure(s.t, "status")), "RAFT INDEX")
	for _, name := range []string{"back-up", "revision", "force-new-cluster", "restore", "archive", "archive-wal"} {
		assert.Regexp(s.t, "^etcd still runs.*\n$", survivor.run("! ("+procedure(s.t, name)+")"), name)
	}
	survivor.stop()
	survivor.run(procedure(s.t, "back-up"))
}

// growFrom follows steps 5 to 7 of the runbook's recovery: the other hosts join the rebuilt host.
// In step 6, no endpoint responds.
func (s *site) growFrom(rebuilt *host) {
	others := slices.DeleteFunc(slices.Clone(s.hosts), func(h *host) bool { return h == rebuilt })
	for _, h := range others {
		h.run(procedure(s.t, "archive"))
	}
	require.NoError(s.t, rebuilt.joinVia(others))
	assert.Equal(s.t, 1, strings.Count(rebuilt.run(quoted(s.t, "etcdctl member list")), "started"))
	for _, h := range others {
		require.NoError(s.t, h.join())
	}
	s.requireHealthy()
}

func TestRunbookRestoresSnapshot(t *testing.T) {
	t.Parallel()
	for i, where := range []string{"founding host", "another host", "reinstalled host"} {
		t.Run(where, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, toolsRelease, defaultToken, 3)
			rebuilt := s.hosts[i]
			old := rebuilt.data().ClusterID
			rebuilt.saveSnapshot()
			s.stopAndBackUp()
			s.hosts[2].reinstall()
			rebuilt.run(procedure(t, "restore"))
			require.NotEqual(t, old, rebuilt.data().ClusterID)
			s.growFrom(rebuilt)
		})
	}
}

// etcd syncs its log before it acknowledges a write, and its database only later. So a power cut leaves
// an older database beside the complete log.
func TestRunbookRebuildsFromSurvivorWithAllAcknowledgedWrites(t *testing.T) {
	t.Parallel()
	kit.SkipUnlessAllVersions(t)
	for _, release := range kit.ReleasesToTest(t) {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, release, "", 2)
			survivor, lost := s.hosts[0], s.hosts[1]
			survivor.stop()
			older, err := os.ReadFile(survivor.database())
			require.NoError(t, err)
			require.NoError(t, survivor.join())
			s.write(40, s.hosts...)
			lost.reinstall()
			survivor.stop()
			require.NoError(t, os.WriteFile(survivor.database(), older, 0o600))
			before := survivor.revision()

			survivor.applyLog()
			survivor.run(procedure(t, "back-up"))
			require.GreaterOrEqual(t, survivor.revision(), before+40)
			old := survivor.data().ClusterID
			survivor.run(procedure(t, "force-new-cluster"))
			require.NotEqual(t, old, survivor.data().ClusterID)
			s.growFrom(survivor)
		})
	}
}

func (h *host) database() string { return filepath.Join(h.dir, "member", "snap", "db") }

// revision returns the revision of a stopped server's database, from the table of step 3.
func (h *host) revision() int {
	table := h.run(procedure(h.t, "revision"))
	row := regexp.MustCompile(`(?s)HASH\W+REVISION.*?\n[|│] +[0-9a-f]+ [|│] +(\d+) `).FindStringSubmatch(table)
	require.NotNil(h.t, row, table)
	revision, err := strconv.Atoi(row[1])
	require.NoError(h.t, err)
	return revision
}

// applyLog follows step 2 of the runbook's recovery after a power cut, and stops the server again.
func (h *host) applyLog() {
	require.NoError(h.t, os.Truncate(h.process.Log, 0))
	require.NoError(h.t, h.process.Start(h.t.Context(), "--config-file="+h.file))
	line := regexp.MustCompile(quoted(h.t, "failed to publish local member") + "|" + quoted(h.t, "publish error"))
	require.Eventually(h.t, func() bool {
		log, _ := os.ReadFile(h.process.Log)
		return line.Match(log)
	}, waitTimeout, 100*time.Millisecond)
	h.stop()
}

func TestRunbookRestoresQuorumWithCopiedDisk(t *testing.T) {
	t.Parallel()
	s := newSite(t, toolsRelease, "", 2)
	lost := s.hosts[1]
	lost.stop()
	s.hosts = s.hosts[:1]
	spare := s.addHost()
	require.NoError(t, os.CopyFS(spare.dir, os.DirFS(lost.dir)))
	require.NoError(t, spare.join(updateAddress))
	s.requireHealthy()
}

// refusal returns why a new host cannot join now, or nil.
func (s *site) refusal() (why error) {
	j, err := learner.NewJoiner(s.client(), "new", member.Config{ServerVersion: s.hosts[0].spec().Version})
	require.NoError(s.t, err)
	url := s.newAddress().PeerURL
	s.retry(func(ctx context.Context) error {
		plan, err := j.Plan(ctx, url)
		why = plan.Why
		return err
	})
	return why
}

func TestRunbookReplacesCorruptMember(t *testing.T) {
	t.Parallel()
	onEachRelease(t, "alarm", func(t *testing.T, release string) {
		s := newSite(t, release, "", 3)
		good, bad := s.hosts[0], s.hosts[2]
		id := bad.data().MemberID
		s.retry(func(ctx context.Context) error {
			_, err := pb.NewMaintenanceClient(s.dial(good).ActiveConnection()).Alarm(ctx,
				&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: uint64(id), Alarm: pb.AlarmType_CORRUPT})
			return err
		})
		require.ErrorIs(t, s.refusal(), member.ErrCorrupt)
		assert.Contains(t, good.run(quoted(t, "etcdctl endpoint hashkv --cluster")), bad.address.ClientURL)
		time.Sleep(6 * time.Second) // etcd removes a live voter only after the others have been connected for 5 s
		good.run(quoted(t, `etcdctl member remove "$ID"`), "ID="+id.String())
		bad.stop()
		good.run(quoted(t, "etcdctl alarm disarm"))
		require.NoError(t, bad.join(rejoin))
		s.requireHealthy()
	})
}

func TestRunbookCancelsDowngrade(t *testing.T) {
	t.Parallel()
	s := newSite(t, toolsRelease, "", 1)
	s.retry(func(ctx context.Context) error {
		_, err := s.dial(s.hosts...).Downgrade(ctx, clientv3.DowngradeEnable, "3.6")
		return err
	})
	require.ErrorIs(t, s.refusal(), member.ErrDowngrading)
	s.hosts[0].run(quoted(t, "etcdctl downgrade cancel"))
	require.NoError(t, s.addHost().join())
	s.requireHealthy()
}

func TestRunbookRemovesLearnerAndMovesLeader(t *testing.T) {
	t.Parallel()
	s := newSite(t, toolsRelease, "", 1)
	founder, cli := s.hosts[0], s.dial(s.hosts...)
	left, err := cli.MemberAddAsLearner(kit.Within(t, waitTimeout), []string{s.newAddress().PeerURL})
	require.NoError(t, err)
	founder.run(quoted(t, `etcdctl member remove "$ID"`), "ID="+cluster.ID(left.Member.ID).String())
	next := s.addHost()
	require.NoError(t, next.join())
	id := next.data().MemberID.String()
	out := founder.run(quoted(t, `etcdctl move-leader "$ID"`), "ID="+id, "ETCDCTL_ENDPOINTS="+founder.address.ClientURL+","+next.address.ClientURL)
	assert.Contains(t, out, "to "+id)
	s.requireHealthy()
}
