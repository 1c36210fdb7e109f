package manifest

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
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

var protectedVoter = member.StartSpec{Name: "cp-2", MemberID: voter.MemberID, PeerURLs: []string{"https://10.0.0.12:2380"}, Restart: true}

// protectedSpec returns the settings of a voter with data, mutual TLS and an allowed name.
func protectedSpec(t *testing.T) Spec {
	spec := hookSpec(t)
	spec.ClientTLS = TLS{CertFile: "/pki/etcd.crt", KeyFile: "/pki/etcd.key", TrustedCAFile: "/pki/ca.crt"}
	spec.PeerTLS, spec.Settings = spec.ClientTLS, map[string]string{"peer-cert-allowed-cn": "etcd"}
	withData(t, spec)
	return spec
}

// serveWith writes the files of protectedVoter. served is false if etcd exits with them.
func serveWith(t *testing.T, config member.Config, served bool) {
	ctx := hostfile.With(t.Context(), func(c *hostfile.Call) { c.InRestart = true })
	require.NoError(t, config.Start(ctx, protectedVoter))
	if served {
		config.HostFile.Served()
	}
}

func mayRestart(t *testing.T, config member.Config, runs bool) error {
	return config.HostFile.CheckRestart(t.Context(), hostfile.StartSpec(protectedVoter), runs)
}

func TestRestartDropsProtectionOfFileOnlyIfWithoutNamesIt(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*Spec)
		runs   bool
		lost   []string
	}{
		"unchanged":       {change: func(*Spec) {}},
		"no ClientTLS":    {change: func(s *Spec) { s.ClientTLS = TLS{} }, lost: []string{"cert-file", "trusted-ca-file"}},
		"only http URLs":  {change: func(s *Spec) { s.AdvertiseClientURLs = []string{"http://10.0.0.12:2379"} }, lost: []string{"cert-file", "trusted-ca-file"}},
		"no client CA":    {change: func(s *Spec) { s.ClientTLS.TrustedCAFile = "" }, lost: []string{"trusted-ca-file"}},
		"peer auto-TLS":   {change: func(s *Spec) { s.PeerTLS = TLS{Auto: true} }, lost: []string{"peer-trusted-ca-file"}},
		"other CA":        {change: func(s *Spec) { s.ClientTLS.TrustedCAFile = "/pki/new.crt" }},
		"no allowed name": {change: func(s *Spec) { delete(s.Settings, "peer-cert-allowed-cn") }, runs: true, lost: []string{"peer-cert-allowed-cn"}},
		"host name instead": {runs: true, change: func(s *Spec) {
			delete(s.Settings, "peer-cert-allowed-cn")
			s.Settings["peer-cert-allowed-hostname"] = "etcd"
		}},
	} {
		for kind, hooksFor := range successionHosts(t) {
			t.Run(name+"/"+kind, func(t *testing.T) {
				spec := protectedSpec(t)
				serveWith(t, hooksFor(spec), true)
				tc.change(&spec)
				for _, setting := range tc.lost {
					assert.Regexp(t, "would admit further clients.*: "+setting+"[,.].*Spec.Without", mayRestart(t, hooksFor(spec), tc.runs))
					spec.Without = append(spec.Without, setting)
				}
				assert.NoError(t, mayRestart(t, hooksFor(spec), tc.runs))
			})
		}
	}
}

func TestRestartAfterExitMayDropOnlyProtectionThatFailedRestartHasAdded(t *testing.T) {
	for _, kind := range []string{"pod", "unit"} { // a config file has no key for a revocation list
		hooksFor, before := successionHosts(t)[kind], protectedSpec(t)
		failed, slip := before, before
		failed.Settings, slip.Settings = maps.Clone(before.Settings), nil
		failed.Settings["peer-crl-file"] = "/pki/mistyped"
		serveWith(t, hooksFor(before), true)
		serveWith(t, hooksFor(failed), false)
		assert.NoError(t, mayRestart(t, hooksFor(before), false), kind)
		assert.ErrorContains(t, mayRestart(t, hooksFor(slip), false), "would admit further clients", kind)

		hooksFor(failed).HostFile.Served()
		assert.ErrorContains(t, mayRestart(t, hooksFor(before), false), "peer-crl-file", kind)
	}
}
