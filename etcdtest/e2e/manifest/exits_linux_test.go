package manifest_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest"
)

func TestMayAddAcceptsCipherSuitesAndPeerPortExactlyIfEtcdRunsWithThem(t *testing.T) {
	level.Need(t, level.Large)
	const hardened = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
	onEachMinor(t, func(t *testing.T, release string) {
		ports := etcdtest.Start(t, 0)
		for name, tc := range map[string]struct {
			https, suites string // https lists the flags that get this scheme
			splitsHTTP    bool
			lacksPeerCert bool
			refusal       string
		}{
			"suite for HTTP/2":       {https: "listen-client-urls", suites: hardened + ",TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"},
			"no suite for HTTP/2":    {https: "listen-client-urls", suites: hardened, refusal: "HTTP/2"},
			"TLS only for peers":     {https: "listen-peer-urls", suites: hardened},
			"TLS only for gRPC":      {https: "listen-client-urls", suites: hardened, splitsHTTP: true},
			"TLS only for HTTP":      {https: "listen-client-http-urls", suites: hardened, splitsHTTP: true, refusal: "HTTP/2"},
			"peer port without cert": {https: "listen-peer-urls", lacksPeerCert: true, refusal: "lack a peer certificate"},
		} {
			t.Run(name, func(t *testing.T) {
				s := ports.NewServer("a")
				flags := urlFlags(s)
				flags["data-dir"], flags["auto-tls"], flags["peer-auto-tls"] = t.TempDir(), "true", fmt.Sprint(!tc.lacksPeerCert)
				if tc.suites != "" {
					flags["cipher-suites"] = tc.suites
				}
				if tc.splitsHTTP {
					flags["listen-client-http-urls"] = ports.NewServer("b").ClientURL
				}
				flags[tc.https] = strings.Replace(flags[tc.https], "http:", "https:", 1)
				flags["initial-advertise-peer-urls"] = flags["listen-peer-urls"]

				err := mayAddWithFlags(t, release, flags)
				flags["initial-cluster"] = "default=" + flags["listen-peer-urls"]
				runs, output := servesClients(t, release, flags)
				assert.Equal(t, tc.refusal == "", runs, output)
				if tc.refusal == "" {
					assert.NoError(t, err)
				} else {
					assert.ErrorContains(t, err, tc.refusal)
				}
			})
		}
	})
}

// mayAddWithFlags returns the result of the MayAdd hook for a unit with these flags.
func mayAddWithFlags(t *testing.T, release string, flags map[string]string) error {
	dir := t.TempDir()
	program, unit := filepath.Join(dir, "etcd"), filepath.Join(dir, "sample.service")
	require.NoError(t, os.Symlink(etcdtest.Binary(t, release), program))
	require.NoError(t, os.WriteFile(unit, []byte("[Service]\nExecStart="+program+" --name=default "+strings.Join(asArgs(flags), " ")+"\n"), 0o600))
	config, err := manifest.ExistingUnit(t.Context(), unit, func(context.Context, string, ...string) error { return nil })
	require.NoError(t, err)
	return config.MayAdd(t.Context(), cluster.Member{Name: "default", PeerURLs: []string{flags["listen-peer-urls"]}, Learner: true})
}

func asArgs(flags map[string]string) (args []string) {
	for name, value := range flags {
		args = append(args, "--"+name+"="+value)
	}
	return args
}

// servesClients starts a cluster of one, and reports whether its port for HTTP responds or the server exits. The metrics
// port would respond before that exit.
func servesClients(t *testing.T, release string, flags map[string]string) (serves bool, output string) {
	p, err := startProcess(t, exec.Command(etcdtest.Binary(t, release), asArgs(flags)...))
	require.NoError(t, err)
	defer p.kill()
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} // auto-tls has no CA
	client := &http.Client{Transport: transport, Timeout: 5 * time.Second}
	require.Eventually(t, func() bool {
		response, err := client.Get(cmp.Or(flags["listen-client-http-urls"], flags["listen-client-urls"]) + "/version")
		if serves = err == nil; serves {
			_ = response.Body.Close()
		}
		return serves || !p.running()
	}, 2*time.Minute, 20*time.Millisecond)
	return serves, p.output()
}
