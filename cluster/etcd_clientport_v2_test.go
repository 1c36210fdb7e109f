package cluster_test

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// On etcd 3.5 with --enable-v2, GET /health writes a log entry that stops every member of 3.6.
func TestHealthOfEtcd35IsRequestedOnlyIfV2IsKnownToBeOff(t *testing.T) {
	const metrics = `etcd_server_id{server_id="9"} 1` + "\n" + `etcd_server_version{server_version="3.5.21"} 1` + "\n"
	for name, tc := range map[string]struct {
		stats              http.HandlerFunc
		servesV2, harmless bool
	}{
		"v2 is on":                 {stats: respond(200, "", `{"id":"9"}`), servesV2: true},
		"v2 is off":                {stats: http.NotFound, harmless: true},
		"proxy accepts every path": {stats: respond(200, "", "{}"), harmless: true},
		"no response":              {stats: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }},
	} {
		t.Run(name, func(t *testing.T) {
			p, url := listen(t, map[string]http.HandlerFunc{
				"/metrics": respond(200, "", metrics), "/v2/stats/self": tc.stats, healthPath: respond(200, "", healthy),
			})
			e := clientOf(t, cluster.ClientConfig{SkipPeer: true}, deadURL(t))
			target := cluster.Target{ID: 9, ClientURLs: []string{url}}
			_, err := e.Read(within(t, time.Minute), target)
			assert.Equal(t, tc.harmless, err == nil, "%v", err)
			assert.Equal(t, tc.harmless, slices.Contains(p.got(), healthPath+"?exclude=NOSPACE"))

			servesV2, err := e.ServesV2(within(t, time.Minute), target)
			assert.Equal(t, tc.servesV2, servesV2)
			assert.Equal(t, tc.servesV2 || tc.harmless, err == nil, "%v", err)
		})
	}
}
