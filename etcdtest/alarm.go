package etcdtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// largestFill is the largest quota that can be filled in a few seconds.
	largestFill = 256 << 20
	fillBytes   = 512 << 10
	page        = 4 << 10 // the unit by which a database grows
)

// RaiseAlarm raises pb.AlarmType_NOSPACE or pb.AlarmType_CORRUPT for s, with the request that a
// server sends when it detects such a problem. The alarm is active when RaiseAlarm returns. NOSPACE
// blocks writes, and CORRUPT also blocks reads. Membership changes remain possible. See
// [Cluster.ClearAlarms].
func (c *Cluster) RaiseAlarm(s *Server, alarm pb.AlarmType) {
	c.tb.Helper()
	c.alarm(&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: s.MemberID(), Alarm: alarm})
}

// ClearAlarms disarms all alarms. If the database is still full, the next write raises NOSPACE
// again.
func (c *Cluster) ClearAlarms() {
	c.tb.Helper()
	for _, a := range c.Alarms() {
		c.alarm(&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID, Alarm: a.Alarm})
	}
}

// Alarms returns the active alarms with their member IDs.
func (c *Cluster) Alarms() []*pb.AlarmMember {
	c.tb.Helper()
	return c.alarm(&pb.AlarmRequest{Action: pb.AlarmRequest_GET}).Alarms
}

// FillQuota writes until etcd raises the NOSPACE alarm. At least one voter must have a quota of 256
// MiB or less; see [WithQuota].
func (c *Cluster) FillQuota() {
	c.tb.Helper()
	if quota := c.leastQuota(); quota > largestFill {
		c.tb.Fatalf("etcdtest: a quota of %d MiB takes too long to fill: start the cluster with WithQuota", quota>>20)
	}
	for size := fillBytes; ; size /= 16 { // a small value may still fit after a large one was refused
		value := strings.Repeat("x", size)
		err := c.puts(0, 1, 2*largestFill/size, func(i int) clientv3.Op {
			return clientv3.OpPut(fmt.Sprintf("etcdtest/fill/%d/%d", size, i), value)
		})
		if !errors.Is(err, rpctypes.ErrNoSpace) {
			c.tb.Fatalf("etcdtest: fill the quota: %v", cmp.Or(err, errors.New("no NOSPACE alarm was raised; the server with the smallest quota may be unreachable")))
		}
		if size < page {
			return
		}
		c.ClearAlarms()
	}
}

// leastQuota returns the smallest quota of all servers. One full database is enough for an alarm.
func (c *Cluster) leastQuota() int64 {
	least := c.set.server.quota
	for _, s := range c.awakeServers() {
		least = min(least, s.settings().quota)
	}
	return least
}

// alarm sends a raw alarm request, because clientv3 cannot raise alarms.
func (c *Cluster) alarm(req *pb.AlarmRequest) (resp *pb.AlarmResponse) {
	c.tb.Helper()
	c.sendToLeader("alarm", nil, func(ctx context.Context, cli *clientv3.Client) (err error) {
		resp, err = clientv3.RetryMaintenanceClient(cli, cli.ActiveConnection()).Alarm(ctx, req)
		return err
	})
	return resp
}
