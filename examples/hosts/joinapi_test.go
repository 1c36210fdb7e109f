package hosts

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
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

// Every member advertises 127.0.0.1 as its client URL, which leads to the first member.
func TestJoinAPIAddsMembersThatAdvertiseLoopback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a)
		local := func(id cluster.ID) { fake.SetClientURLs(id, "http://127.0.0.1:2379") }
		local(1)
		fake.Route("http://127.0.0.1:2379", 1)
		api := JoinAPI{Etcd: fake}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		p, err := learner.NewPromoter(fake, 0, member.Config{})
		require.NoError(t, err)
		go func() { _ = p.Run(ctx) }()

		for i, peerURL := range []string{b, c, d} {
			local(cluster.ID(i + 2))
			status, start := postJoin(t, api, `{"Name":"m`+string(rune('2'+i))+`","PeerURL":"`+peerURL+`"}`)
			require.Equal(t, http.StatusOK, status)
			require.NoError(t, fake.Host(peerURL).Start(ctx, start), "start etcd on the joining machine")
		}
		time.Sleep(time.Minute)
		assert.Equal(t, []string{"m1", "m2", "m3", "m4"}, voters(fake))

		status, _ := postJoin(t, api, `{"Name":"m2","PeerURL":"`+e+`"}`)
		assert.Equal(t, http.StatusConflict, status, "the name is taken")
		status, _ = postJoin(t, api, `{"Name":"m=5","PeerURL":"`+e+`"}`)
		assert.Equal(t, http.StatusBadRequest, status)
		stop()
		synctest.Wait()
	})
}

func postJoin(t *testing.T, api http.Handler, body string) (int, member.StartSpec) {
	response := httptest.NewRecorder()
	api.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/join", strings.NewReader(body)))
	var start member.StartSpec
	if response.Code == http.StatusOK {
		require.NoError(t, json.Unmarshal(response.Body.Bytes(), &start))
	}
	return response.Code, start
}

// An interrupted installer runs again from its beginning. Its etcd may run by then.
func TestJoinAPIReturnsSameMemberForRepeatedRequest(t *testing.T) {
	const request, local = `{"Name":"m2","PeerURL":"http://b:2380"}`, "http://127.0.0.1:2379"
	for _, state := range []string{"not started", "receiving a snapshot", "running learner", "running voter"} {
		t.Run(state, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a)
				fake.SetClientURLs(1, local)
				fake.SetClientURLs(2, local)
				fake.Route(local, 1)
				if state == "receiving a snapshot" {
					fake.SnapshotJoin(true)
					fake.Put(100_000)
					fake.ReceiveRate(2, 10)
				}
				status, first := postJoin(t, JoinAPI{Etcd: fake}, request)
				require.Equal(t, http.StatusOK, status)
				if state != "not started" {
					require.NoError(t, fake.Start(t.Context(), first))
				}
				if state == "running voter" {
					_, err := learner.Promote(t.Context(), fake, first.MemberID, member.Config{})
					require.NoError(t, err)
				}
				time.Sleep(time.Minute)
				status, again := postJoin(t, JoinAPI{Etcd: fake}, request)
				assert.Equal(t, http.StatusOK, status)
				assert.Equal(t, first.MemberID, again.MemberID)
			})
		})
	}
}

func TestJoinAPIRefusesRequestAboveLimit(t *testing.T) {
	response := httptest.NewRecorder()
	body := strings.NewReader(`{"Name":"` + strings.Repeat("a", 2*maxBodySize) + `"}`)
	JoinAPI{}.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/join", body))
	assert.Equal(t, http.StatusBadRequest, response.Code)
	assert.Contains(t, response.Body.String(), "request body too large")
}

func TestAskEndsAlthoughResponseIsEndless(t *testing.T) {
	for status, want := range map[int]string{http.StatusOK: "body too large", http.StatusConflict: "409 Conflict"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, err := io.WriteString(w, `{"Name":"`)
			for err == nil {
				_, err = io.WriteString(w, strings.Repeat("a", 1<<10))
			}
		}))
		_, err := Newcomer{Name: "m2", PeerURL: b}.Ask(t.Context(), server.URL)
		server.Close()
		require.ErrorContains(t, err, want)
		assert.Less(t, len(err.Error()), 2*maxMessageSize)
	}
}
