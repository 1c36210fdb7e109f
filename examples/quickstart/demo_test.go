package main

// The tests with runDemo must stay sequential. A child process of a parallel test would hold copies of their
// listeners until its exec, and etcd would find its port in use.

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/member"
)

type writerFunc func(string)

func (w writerFunc) Write(b []byte) (int, error) {
	w(string(b))
	return len(b), nil
}

// runDemo grows a cluster to two voters. When the demo prints text, it waits for act.
func runDemo(t *testing.T, text string, act func(d *demo, interrupt func())) (out string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	d := &demo{dir: t.TempDir()}
	d.out = writerFunc(func(line string) {
		if out += line; strings.Contains(line, text) {
			act(d, cancel)
		}
	})
	err = d.run(ctx, 2, 0)
	t.Log(out)
	return out, err
}

// This test comes first, so that its child process waits for etcd while the serial tests run.
func TestJoinsTwoMembersUnderLoad(t *testing.T) {
	wait := startProgram(t, "")
	t.Parallel()
	code, out, errOut := wait()
	assert.Zero(t, code)
	assert.Empty(t, errOut)
	assertEnd(t, out, "member-1 member-2 member-3")
	for _, name := range []string{"member-2", "member-3"} {
		assert.Regexp(t, strings.ReplaceAll("(?s)N: added.*N: started.*N: promoted.*N: serving", "N", name), out)
	}
	assert.NotRegexp(t, `(?i)unhealthy|unavailable|refused|error|fail|warn|[ =]-\d`, out, "a healthy run must show no fault")
}

// The test is serial, because the parallel tests start child processes. Until its exec, a child holds a copy of
// the listener that has reserved a port, so etcd could not listen there.
func TestInterruptedJoinIsUndoneUnlessPromoted(t *testing.T) {
	for event, voters := range map[string]string{"added": "member-1", "started": "member-1", "promoted": "member-1 member-2"} {
		t.Run(event, func(t *testing.T) {
			out, err := runDemo(t, "member-2: "+event, func(_ *demo, interrupt func()) { interrupt() })
			require.ErrorIs(t, err, context.Canceled)
			assertEnd(t, out, voters)
		})
	}
}

func TestAJoinThatFailsIsUndoneAndExplained(t *testing.T) {
	out, err := runDemo(t, "member-2: added", func(d *demo, _ func()) {
		taken, err := net.Listen("tcp", d.servers[1].peerURL.Host)
		require.NoError(t, err)
		t.Cleanup(func() { taken.Close() })
	})
	require.ErrorContains(t, err, "address already in use")
	assert.Contains(t, out, "member-2: undone: the entry was removed")
	assertEnd(t, out, "member-1")
}

func TestAbsentOrChangedAcknowledgedKeysCountAsLost(t *testing.T) {
	out, err := runDemo(t, "member-1: serving", func(d *demo, interrupt func()) {
		client, err := dial(d.servers[0].clientURL.String())
		require.NoError(t, err)
		defer client.Close()
		_, err = client.Put(t.Context(), writePrefix+"first", "changed")
		require.NoError(t, err)
		d.writers.acknowledged = append(d.writers.acknowledged, writePrefix+"absent")
		interrupt()
	})
	require.EqualError(t, err, "2 acknowledged writes are lost")
	assert.Regexp(t, `\nwrites: \d+ acknowledged, 2 lost\n$`, out)
}

func TestPublishWaitIsExplainedOncePerSlowMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		d := &demo{out: &out}
		for _, join := range []struct {
			kind          member.Kind
			events, lines int
		}{{member.Progressed, 1, 0}, {member.Progressed, 6, 1}, {member.Waiting, 6, 1}} {
			out.Reset()
			d.show(member.Event{Kind: join.kind, Step: member.StepAdd})
			d.show(member.Event{Kind: member.GotVote, Step: member.StepPromote})
			for range join.events {
				d.show(member.Event{Kind: join.kind, Step: member.StepServe})
				time.Sleep(time.Second)
			}
			assert.Equal(t, join.lines, strings.Count(out.String(), "to publish"), "%+v", join)
		}
	})
}

func TestReservedPortIsAssignedToNoOtherListener(t *testing.T) {
	reserved := map[string]*server{}
	for range 50 {
		s, err := newServer("", "")
		require.NoError(t, err)
		reserved[s.peerURL.Host], reserved[s.clientURL.Host] = s, s
	}
	require.Len(t, reserved, 100)
	for range 4000 {
		other, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		other.Close()
		require.Nil(t, reserved[other.Addr().String()])
	}
}
