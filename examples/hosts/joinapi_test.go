package hosts

import (
	"context"
	"encoding/json"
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

		for i, who := range []string{b, c, d} {
			local(cluster.ID(i + 2))
			status, start := ask(t, api, `{"Name":"m`+string(rune('2'+i))+`","PeerURL":"`+who+`"}`)
			require.Equal(t, http.StatusOK, status)
			require.NoError(t, fake.Host(who).Start(ctx, start), "the newcomer's own machine starts it")
		}
		time.Sleep(time.Minute)
		assert.Equal(t, []string{"m1", "m2", "m3", "m4"}, voters(fake))

		status, _ := ask(t, api, `{"Name":"m2","PeerURL":"`+e+`"}`)
		assert.Equal(t, http.StatusConflict, status, "the name is taken")
		status, _ = ask(t, api, `{"Name":"m=5","PeerURL":"`+e+`"}`)
		assert.Equal(t, http.StatusBadRequest, status)
		stop()
		synctest.Wait()
	})
}

func ask(t *testing.T, api http.Handler, who string) (int, member.StartSpec) {
	answer := httptest.NewRecorder()
	api.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/join", strings.NewReader(who)))
	var start member.StartSpec
	if answer.Code == http.StatusOK {
		require.NoError(t, json.Unmarshal(answer.Body.Bytes(), &start))
	}
	return answer.Code, start
}
