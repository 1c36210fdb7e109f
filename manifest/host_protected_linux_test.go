package manifest

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRenamedVoterKeepsWhatRestrictsItsClients(t *testing.T) {
	for kept, restrict := range map[string]func(*Spec){
		"only-this-name":        func(s *Spec) { s.Settings = map[string]string{"peer-cert-allowed-cn": "only-this-name"} },
		"http://127.0.0.1:2479": func(s *Spec) { s.ListenClientURLs = []string{"http://127.0.0.1:2479"} },
	} {
		for kind, hooks := range renderedHosts {
			spec, start, path := hookSpec(t), startOf(""), filepath.Join(t.TempDir(), "etcd.yaml")
			start.Restart = true
			withData(t, spec)
			former := spec
			restrict(&former)
			require.NoError(t, hooks(former, path, func(bool) {}).Start(t.Context(), start))
			start.Name = "renamed"
			warned, file, err := startByJoin(t, hooks(spec, path, func(bool) {}), start)
			require.NoError(t, err, kind)
			assert.Contains(t, warned, "admit further clients", kind)
			assert.Contains(t, read(t, path), kept, kind)
			assert.Equal(t, "renamed", file.Name(), kind)
		}
	}
}

// Each former Spec is restricted in some way, but the new one admits no further client.
func TestRenamedVoterGetsSpecThatAdmitsNoFurtherClient(t *testing.T) {
	files := TLS{TrustedCAFile: "/pki/ca.crt", CertFile: "/pki/node.crt", KeyFile: "/pki/node.key"}
	for applied, change := range map[string]func(former, next *Spec){
		"new-name": func(former, next *Spec) {
			former.Settings = map[string]string{"peer-cert-allowed-cn": "old-name"}
			next.Settings = map[string]string{"peer-cert-allowed-cn": "new-name"}
		},
		"https://10.0.0.12:2379": func(former, next *Spec) {
			former.ListenClientURLs, next.ClientTLS = []string{"http://127.0.0.1:2479"}, files
		},
		"http://10.0.0.12:2479": func(_, next *Spec) { next.AdvertiseClientURLs = []string{"http://10.0.0.12:2479"} },
	} {
		for kind, hooks := range renderedHosts {
			next, start, path := hookSpec(t), startOf(""), filepath.Join(t.TempDir(), "etcd.yaml")
			start.Restart = true
			withData(t, next)
			former := next
			change(&former, &next)
			require.NoError(t, hooks(former, path, func(bool) {}).Start(t.Context(), start))
			start.Name = "renamed"
			warned, _, err := startByJoin(t, hooks(next, path, func(bool) {}), start)
			require.NoError(t, err, kind)
			assert.NotContains(t, warned, "admit further clients", kind)
			assert.Contains(t, read(t, path), applied, kind)
		}
	}
}

func TestMovedVoterKeepsRestrictionOnlyOfItsOwnFile(t *testing.T) {
	for _, ownFile := range []bool{true, false} {
		spec, start, path := hookSpec(t), startOf(twoMembers), filepath.Join(t.TempDir(), "etcd.yaml")
		start.Restart = true
		former, formerStart := spec, start
		former.Settings = map[string]string{"peer-cert-allowed-cn": "only-this-name"}
		if !ownFile {
			formerStart.MemberID++
		}
		hooks := renderedHosts["config file"]
		require.NoError(t, hooks(former, path, func(bool) {}).Start(t.Context(), formerStart))
		spec.DataDir = t.TempDir()
		withData(t, spec)
		_, _, err := startByJoin(t, hooks(spec, path, func(bool) {}), start)
		require.NoError(t, err)
		assert.Contains(t, read(t, path), spec.DataDir)
		assert.Equal(t, ownFile, strings.Contains(read(t, path), "only-this-name"))
	}
}
