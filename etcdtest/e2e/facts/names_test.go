package facts_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

// The first joiner is a voter, but its requests to publish its name are lost until the second joiner waits
// for that name. With fewer than three other voters, the second joiner would wait for the quorum instead.
func TestSecondJoinerWithSameNameIsNotPromotedIfFirstPublishesLate(t *testing.T) {
	c := kit.StartSlow(t, 3, etcdtest.WithLinks(), kit.LongElectionTimeout)
	// A server repeats the request after 5 seconds plus two election timeouts.
	first, second := c.NewServer("twin", etcdtest.WithElectionTimeout(time.Second)), c.NewServer("twin")
	var released atomic.Bool
	for _, s := range append(c.Servers(), first) {
		dropRaftMessages(t, s, func(message []byte) bool {
			return !released.Load() && bytes.Contains(message, []byte(first.ClientURL)) // only the request to publish has this URL
		})
	}
	// The library promotes no learner without a name, but another tool may.
	ctx, cancel := context.WithCancel(kit.Within(t, time.Minute))
	defer cancel()
	_, err := kit.JoinLearner(t, ctx, c, first, kit.OnEvent(member.Started, func(member.Event) { cancel() }),
		func(config *member.Config) { config.OnFailure = member.Keep })
	require.ErrorIs(t, err, context.Canceled)
	id := kit.MemberOf(t, c, first).ID
	require.EventuallyWithT(t, func(attempt *assert.CollectT) {
		_, err := c.Client().MemberPromote(kit.Within(t, 5*time.Second), id)
		assert.NoError(attempt, err)
	}, time.Minute, 500*time.Millisecond)
	require.False(t, kit.MemberOf(t, c, first).IsLearner)
	require.Empty(t, kit.MemberOf(t, c, first).Name)

	_, err = kit.JoinLearner(t, kit.Within(t, time.Minute), c, second, func(config *member.Config) {
		logEvent := config.Observe
		config.Observe = func(e member.Event) {
			logEvent(e)
			if strings.Contains(e.Text, "has yet to publish its name, which must be unique") {
				released.Store(true)
			}
		}
	})
	require.ErrorIs(t, err, member.ErrNameTaken)
	assert.Equal(t, "twin", kit.MemberOf(t, c, first).Name)
	voters, _ := kit.CountRoles(t, c)
	assert.Equal(t, 4, voters)
	kit.RequireWritable(t, c)
}

// dropRaftMessages puts a proxy in front of the peer port of s that drops the selected raft messages. A
// proposal travels in the sender's message stream, or in a request to /raft before that stream is connected.
func dropRaftMessages(t *testing.T, s *etcdtest.Server, drop func(message []byte) bool) {
	target, err := url.Parse(s.ListenPeerURL)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport, proxy.ErrorLog = &http.Transport{DisableKeepAlives: true}, log.New(io.Discard, "", 0)
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) } // resets the connection, like a link to a stopped server
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.StatusCode == http.StatusOK && strings.HasPrefix(r.Request.URL.Path, "/raft/stream/message/") {
			r.Body = &filteredStream{ReadCloser: r.Body, drop: drop}
		}
		return nil
	}
	s.Link().Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/raft" {
			message, err := io.ReadAll(r.Body)
			if err != nil || drop(message) {
				w.WriteHeader(http.StatusNoContent)
				return
			}
			r.Body = io.NopCloser(bytes.NewReader(message))
		}
		proxy.ServeHTTP(w, r)
	}))
}

// filteredStream drops messages from a raft stream, in which each message follows its length of 8 bytes.
type filteredStream struct {
	io.ReadCloser
	drop func(message []byte) bool
	kept bytes.Buffer
}

func (f *filteredStream) Read(p []byte) (int, error) {
	for f.kept.Len() == 0 {
		var length [8]byte
		if _, err := io.ReadFull(f.ReadCloser, length[:]); err != nil {
			return 0, err
		}
		message := make([]byte, binary.BigEndian.Uint64(length[:]))
		if _, err := io.ReadFull(f.ReadCloser, message); err != nil {
			return 0, err
		}
		if !f.drop(message) {
			f.kept.Write(append(length[:], message...))
		}
	}
	return f.kept.Read(p)
}
