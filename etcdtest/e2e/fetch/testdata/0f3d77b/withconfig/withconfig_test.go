// Package withconfig is a user's test for commit 0f3d77b, which had no package embedded to import.
package withconfig

import (
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/etcd/server/v3/embed"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

func TestServerUsesListsURLsAndTLSFields(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	var second url.URL
	c := etcdtest.Start(t, 1, etcdtest.WithTLS(), etcdtest.WithConfig(func(c *embed.Config) {
		second = url.URL{Scheme: "https", Host: "localhost:" + c.ListenClientUrls[0].Port()}
		c.AdvertiseClientUrls = append(c.AdvertiseClientUrls, second)
		c.ListenClientUrls = append(c.ListenClientUrls, url.URL{Scheme: "unixs", Path: socket})
		c.CipherSuites = []string{"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"}
		c.PeerTLSInfo.SkipClientSANVerify = true
	}))
	list, err := c.Client().MemberList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if urls := list.Members[0].ClientURLs; len(urls) != 2 || !slices.Contains(urls, second.String()) {
		t.Errorf("client URLs: %v", urls)
	}
	if _, err := os.Stat(socket); err != nil {
		t.Error(err)
	}
}
