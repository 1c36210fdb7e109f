package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

const (
	disableBoot = "systemctl disable --now etcd-boot"
	stopEtcd    = "systemctl stop etcd"
)

// fixture is the host of member 1 in an in-memory cluster.
type fixture struct {
	host
	t        *testing.T
	fake     *clustertest.Cluster
	machine  *clustertest.Host
	commands []string // of the last verb
	failing  string   // command that fails; "" for none
}

func withVoters(t *testing.T, voters int, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		var urls []string
		for i := range voters {
			urls = append(urls, fmt.Sprintf("http://192.0.2.%d:2380", i+1))
		}
		fake := clustertest.New(urls...)
		m := fake.HostOf(1)
		f := &fixture{t: t, fake: fake, machine: m}
		f.host = host{
			name: "m1", peerURL: urls[0], client: fake, exec: f.simulate,
			spec:   manifest.Spec{Version: version.MustParse("3.7.5"), Settings: map[string]string{}},
			config: member.Config{Start: m.Start, StopMember: m.StopMember, Exited: m.Exited, DataDir: m},
		}
		test(t, f)
	})
}

func (f *fixture) simulate(ctx context.Context, name string, args ...string) error {
	command := name + " " + strings.Join(args, " ")
	f.commands = append(f.commands, command)
	switch {
	case command == f.failing, command == "systemctl is-active etcd" && !f.machine.Running():
		return errors.New(command + " failed")
	case command == stopEtcd:
		return f.machine.Stop(ctx)
	}
	return nil
}

func (f *fixture) call(verb string) error {
	time.Sleep(10 * time.Second) // outlasts an election
	f.commands = nil
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	return verbs[verb](f.host, ctx)
}

func (f *fixture) requireRefusal(verb, text string) {
	f.t.Helper()
	require.ErrorContains(f.t, f.call(verb), text)
	require.NotContains(f.t, f.commands, stopEtcd)
}

func (f *fixture) requireRestart(verb string) {
	f.t.Helper()
	require.NoError(f.t, f.call(verb))
	require.Contains(f.t, f.commands, stopEtcd)
	require.True(f.t, f.machine.Running())
	require.Empty(f.t, f.fake.Writes(), "membership changes")
}

func TestApplyRefusesBadQuotaAndAcceptsCorrectedOne(t *testing.T) {
	withVoters(t, 3, func(_ *testing.T, f *fixture) {
		f.spec.Settings["quota-backend-bytes"] = "8GB"
		f.requireRefusal("apply", "quota-backend-bytes")
		f.spec.Settings["quota-backend-bytes"] = "8"
		f.requireRefusal("apply", "must exceed the database size")
		f.fake.Kill(1)
		f.requireRefusal("apply", "must exceed the database size")
		f.spec.Settings["quota-backend-bytes"] = "8000000000"
		f.requireRestart("apply")
	})
}

func TestApplyRefusesEvenWithFlagUntilFaultEnds(t *testing.T) {
	for name, c := range map[string]struct {
		voters        int
		fault, repair func(*fixture)
		text          string
	}{
		"stop would cost the quorum": {3, func(f *fixture) { f.fake.Kill(2) }, func(f *fixture) { f.fake.Restart(2) }, "does not respond"},
		"one of five is down":        {5, func(f *fixture) { f.fake.Kill(2) }, func(f *fixture) { f.fake.Restart(2) }, "does not respond"},
		"voter lags":                 {3, func(f *fixture) { f.fake.Lag(2, 900); f.fake.Put(1000) }, func(f *fixture) { f.fake.Lag(2, 0) }, "behind the leader"},
		"own server is unreachable":  {3, func(f *fixture) { f.fake.Hide(1, true) }, func(f *fixture) { f.fake.Hide(1, false) }, "does not respond"},
		"cluster is unreadable":      {1, func(f *fixture) { f.fake.Hide(1, true) }, func(f *fixture) { f.fake.Hide(1, false) }, "connection refused"},
		"address is mistyped":        {3, func(f *fixture) { f.peerURL = "http://192.0.2.11:2380" }, func(f *fixture) { f.peerURL = "http://192.0.2.1:2380" }, "no member at"},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, c.voters, func(_ *testing.T, f *fixture) {
				c.fault(f)
				f.requireRefusal("apply", c.text)
				f.requireRefusal("apply --accept-outage", c.text)
				c.repair(f)
				f.requireRestart("apply --accept-outage")
			})
		})
	}
}

func TestApplyNeedsFlagOnlyWithOneOrTwoVoters(t *testing.T) {
	for _, voters := range []int{1, 2} {
		withVoters(t, voters, func(_ *testing.T, f *fixture) {
			f.requireRefusal("apply", "--accept-outage")
			f.requireRestart("apply --accept-outage")
		})
	}
	withVoters(t, 3, func(t *testing.T, f *fixture) {
		f.requireRestart("apply")
		f.requireRestart("apply")
		require.False(t, f.fake.QuorumLost())
	})
}

func TestApplyChecksOnlySpecIfOwnEtcdIsDown(t *testing.T) {
	for _, voters := range []int{1, 2, 3} {
		withVoters(t, voters, func(_ *testing.T, f *fixture) {
			f.fake.Kill(1)
			f.spec.Settings["no-such-setting"] = "1"
			f.requireRefusal("apply", "no-such-setting")
			clear(f.spec.Settings)
			f.requireRestart("apply")
		})
	}
}

func TestApplyWithoutDataKeepsBootCallRunning(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, f *fixture) {
		f.machine.Wipe()
		f.requireRefusal("apply", "systemctl restart etcd-boot")
		require.Empty(t, f.commands)
	})
}

func TestApplyDuringAlarmNeedsManualStop(t *testing.T) {
	withVoters(t, 3, func(_ *testing.T, f *fixture) {
		f.fake.SetAlarm(1, "NOSPACE")
		f.requireRefusal("apply", "NOSPACE")
		f.fake.Kill(1)
		f.requireRestart("apply")
	})
}

func TestLeaveCanBeRepeatedAndOnlyBootCallUndoesIt(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, f *fixture) {
		require.NoError(t, f.call("leave"))
		require.NoError(t, f.call("leave"))
		require.ErrorIs(t, f.call("apply"), member.ErrRemoved)
		require.Len(t, f.fake.Members(), 2)
		require.False(t, f.machine.Running())

		require.NoError(t, f.call(""))
		require.Len(t, f.fake.LiveVoters(), 3)
	})
}

func TestLeaveKeepsMemberUnlessBootCallIsDisabledOnDisk(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, f *fixture) {
		for _, command := range []string{disableBoot, "sync -f " + unitDir} {
			f.failing = command
			require.ErrorContains(t, f.call("leave"), command)
			require.Len(t, f.fake.LiveVoters(), 3)
		}
	})
}

func TestRefusedLeaveKeepsServerAndReportsDisabledBootCall(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, f *fixture) {
		f.fake.Kill(2)
		require.ErrorContains(t, f.call("leave"), "stays disabled")
		require.True(t, f.machine.Running())

		f.fake.Restart(2)
		require.NoError(t, f.call("leave"))
		require.Len(t, f.fake.Members(), 2)
	})
}

func TestLeaveWithoutDataRemovesNoMember(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, f *fixture) {
		f.machine.Wipe()
		require.ErrorContains(t, f.call("leave"), "no readable data")
		require.Empty(t, f.fake.Writes())
	})
}
