package cluster_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// endless returns a handler whose body ends only with its request.
func endless(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		respond(status, "c1", "")(w, r)
		text := strings.Repeat("some text\n", 5000)
		for err := error(nil); err == nil; {
			_, err = io.WriteString(w, text)
		}
	}
}

// errorsOfPort sends each HTTP request of a client to member 9, which responds with handler after the identity check.
func errorsOfPort(t *testing.T, handler http.HandlerFunc) map[string]error {
	handlers := map[string]http.HandlerFunc{}
	for _, path := range []string{readPath, healthPath, "/members/hashkv", "/debug/vars", "/v2/stats/self"} {
		handlers[path] = handler
	}
	p, url := listen(t, handlers)
	p.peer, p.id = "3.7.5", "9"
	e, ctx := clientOf(t, cluster.ClientConfig{}, deadURL(t)), within(t, time.Minute)
	peer := cluster.Target{ClusterID: clusterID, ID: 9, PeerURLs: []string{url}}
	client := cluster.Target{ClusterID: clusterID, ID: 9, ClientURLs: []string{url}}
	errs := map[string]error{}
	_, errs["Read on the peer port"] = e.Read(ctx, peer)
	_, errs["Read on the client port"] = e.Read(ctx, client)
	_, errs["HashKeys"] = e.HashKeys(ctx, peer, 0)
	_, errs["RaftMembers"] = e.RaftMembers(ctx, client)
	return errs
}

// A promotion rests on these reads, and their errors become events and log lines.
func TestEndlessResponseFailsWithShortErrorThatQuotesItsStart(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusInternalServerError} {
		for call, err := range errorsOfPort(t, endless(status)) {
			require.Error(t, err, call)
			require.Less(t, len(err.Error()), 1<<10, call)
			assert.Regexp(t, "some text|invalid character 's'", err.Error(), call)
		}
	}
}

func TestLongHeaderOrJSONValueCausesShortError(t *testing.T) {
	long := strings.Repeat("z", 100_000)
	errs := errorsOfPort(t, respond(http.StatusOK, long, "false"))
	for call, err := range map[string]error{
		"header": errs["Read on the peer port"],
		"value":  errorsOfPort(t, respond(http.StatusOK, "c1", `{"raft.status":{"id":"`+long+`"}}`))["RaftMembers"],
	} {
		require.ErrorContains(t, err, "zzz", call)
		assert.Less(t, len(err.Error()), 2<<10, call)
	}
}
