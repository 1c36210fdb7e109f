package manifest

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// respondsOnce is a client whose endpoint responds only to the first request. It calls before during that request.
type respondsOnce struct {
	cluster.Client
	before func()
}

func (c *respondsOnce) Endpoints(context.Context) ([]cluster.Endpoint, error) {
	if c.before == nil {
		return nil, nil
	}
	c.before()
	c.before = nil
	return []cluster.Endpoint{{URL: "http://10.0.0.1:2379"}}, nil
}

// The first call ends after it has written the file. A server responds while the second call looks for a cluster.
func TestRepeatedEnsureIgnoresRespondingServerOnlyIfItsOwnFounderHasData(t *testing.T) {
	for name, tc := range map[string]struct {
		during func(t *testing.T, spec Spec, token string)
		want   error
	}{
		"the founder has started": {during: func(t *testing.T, spec Spec, token string) { writeFoundersLog(t, spec.DataDir, token) }},
		"the founder creates its log late": {during: func(t *testing.T, spec Spec, token string) {
			t.Cleanup(lockDatabase(t, spec))
			time.AfterFunc(10*time.Second, func() { writeFoundersLog(t, spec.DataDir, token) })
		}},
		"the founder has not started": {want: ErrClusterExists, during: func(*testing.T, Spec, string) {}},
		"the founder exits without a log": {want: ErrClusterExists, during: func(t *testing.T, spec Spec, _ string) {
			time.AfterFunc(10*time.Second, lockDatabase(t, spec))
		}},
		"etcd has started with another token": {want: ErrClusterExists, during: func(t *testing.T, spec Spec, _ string) {
			writeFoundersLog(t, spec.DataDir, "other")
		}},
	} {
		for _, form := range []string{"config file", "existing pod"} {
			t.Run(name+", "+form, func(t *testing.T) {
				h := newFounderHost(t, form)
				start := h.config.Start
				h.config.Start = func(ctx context.Context, s member.StartSpec) error {
					return cmp.Or(start(ctx, s), os.RemoveAll(filepath.Join(h.spec.DataDir, "member")), errStartCalled)
				}
				_, err := h.ensure(t.Context())
				require.ErrorIs(t, err, errStartCalled)
				h.config.Start, h.states = start, nil

				synctest.Test(t, func(t *testing.T) {
					known := &respondsOnce{clustertest.New("http://10.0.0.1:2380"), func() { tc.during(t, h.spec, h.file().token) }}
					founded, err := Founding{Name: joiner.Name, PeerURLs: joiner.PeerURLs, Known: known}.Ensure(t.Context(), h.config)
					require.ErrorIs(t, err, tc.want)
					assert.False(t, founded)
				})
				assert.Equal(t, map[error][]string{nil: {existing}}[tc.want], h.states)
			})
		}
	}
}
