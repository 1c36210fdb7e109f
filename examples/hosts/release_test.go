package hosts

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// versionedAgent is an agent that reports a release.
type versionedAgent struct {
	*clustertest.Host
	release string
}

func (v versionedAgent) Version(context.Context) (version.Version, error) {
	return version.Parse(v.release)
}

func TestManagerAddsMachineOnlyIfItsReleaseIsCompatible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		fake.SetVersion(0, "3.4.23")
		m := Manager{Etcd: fake, Backup: func(context.Context) error { return nil }}
		_, err := m.Add(within(t, time.Hour), "m4", d, versionedAgent{fake.Host(d), "3.6.18"})
		require.ErrorIs(t, err, member.ErrSkew)
		assert.Empty(t, fake.Writes())
		_, err = m.Add(within(t, time.Hour), "m4", d, versionedAgent{fake.Host(d), "3.4.23"})
		require.NoError(t, err)
	})
}

func TestJoinAPIAddsNewcomerOnlyIfItsReleaseIsCompatible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		fake.SetVersion(0, "3.4.23")
		statusFor := func(release string) int {
			body, response := strings.NewReader(`{"Name":"m4","PeerURL":"`+d+`"}`), httptest.NewRecorder()
			JoinAPI{Etcd: fake}.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/join?release="+release, body))
			return response.Code
		}
		assert.Equal(t, http.StatusBadRequest, statusFor("3.6.18"))
		assert.Equal(t, http.StatusBadRequest, statusFor("latest"))
		assert.Empty(t, fake.Writes())
		assert.Equal(t, http.StatusOK, statusFor("3.5.37"))
	})
}
