package cluster_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// The client runs in a child process, because Go reads the proxy variables only once.
func TestErrorNamesProxyVariableAndOmitsItsPageAndPassword(t *testing.T) {
	if endpoint := os.Getenv("PROXIED_ENDPOINT"); endpoint != "" {
		_, err := cluster.Look(within(t, time.Minute), clientOf(t, cluster.ClientConfig{SkipPeer: true}, endpoint))
		require.ErrorIs(t, err, cluster.ErrUnreachable)
		assert.Regexp(t, "(status 403|accepts no connection).*HTTPS_PROXY.*NO_PROXY", err)
		assert.NotRegexp(t, "denied|SECRET|connection refused", err)
		return
	}
	denying := httptest.NewServer(respond(http.StatusForbidden, "", strings.Repeat("<p>denied</p>\n", 300)))
	defer denying.Close()
	endpoint := strings.Replace(serve(t, &server{}).url, "127.0.0.1", "LOCALHOST", 1) // Go exempts only "localhost"
	for _, proxy := range []string{denying.URL, deadURL(t)} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "PROXIED_ENDPOINT="+endpoint, "NO_PROXY=", "no_proxy=", "HTTPS_PROXY="+strings.Replace(proxy, "//", "//user:SECRET@", 1))
		out, err := child.CombinedOutput()
		assert.NoError(t, err, "%s", out)
	}
}
