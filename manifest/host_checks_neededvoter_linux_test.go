package manifest

import (
	"context"
	"crypto/tls"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/version"
)

// childLike is a supervisor that starts etcd in this program's network, with the installed release, and runs no other code.
type childLike struct {
	supervisor
	installed version.Version
}

func (childLike) launch(hostSettings) launch                { return launch{asChild: true} }
func (c childLike) release(context.Context) version.Version { return c.installed }

func fileUnderChild(t *testing.T, spec Spec, installed string) *hostFile {
	run := func(context.Context, bool) error { return nil }
	h := spec.ConfigFile(filepath.Join(t.TempDir(), "etcd.yaml"), run, nil).HostFile.(*hostFile)
	h.supervisor = childLike{h.supervisor, version.MustParse(installed)}
	return h
}

// checkSecondVoter returns the results of MayAdd for a voter that the quorum needs, and for one beside a quorum.
func checkSecondVoter(t *testing.T, spec Spec, peerURL, firstPeerURL string) (needed, spare error) {
	h, m := fileUnderChild(t, spec, spec.Version.String()), cluster.Member{Name: "second", PeerURLs: []string{peerURL}}
	first := []cluster.Seen{{ID: 1, Name: "first", PeerURLs: []string{firstPeerURL}}}
	return h.Check(hostfile.With(t.Context(), func(c *hostfile.CheckCall) { c.BesideNeededVoter = first }), m), h.Check(t.Context(), m)
}

// specOnFreePorts returns a Spec whose listeners no other test uses.
func specOnFreePorts(t *testing.T, scheme string) (_ Spec, peerURL string) {
	var addresses []string
	for range 3 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer l.Close()
		addresses = append(addresses, l.Addr().String())
	}
	spec, clientURLs := hookSpec(t), []string{"http://" + addresses[0]}
	spec.ListenClientURLs, spec.AdvertiseClientURLs, spec.MetricsURLs = clientURLs, clientURLs, []string{"http://" + addresses[1]}
	return spec, scheme + addresses[2]
}

func TestOccupiedPortRefusesOnlyVoterThatQuorumNeeds(t *testing.T) {
	spec, peerURL := specOnFreePorts(t, "http://")
	other, err := net.Listen("tcp", strings.TrimPrefix(peerURL, "http://"))
	require.NoError(t, err)
	defer other.Close()
	needed, spare := checkSecondVoter(t, spec, peerURL, "http://127.0.0.1:1")
	assert.ErrorIs(t, needed, syscall.EADDRINUSE)
	assert.NoError(t, spare)
}

func TestRejectedPeerCertificateRefusesOnlyVoterThatQuorumNeeds(t *testing.T) {
	spec, peerURL := specOnFreePorts(t, "https://")
	trusted := selfSignedFiles(t, "127.0.0.1", time.Hour)
	spec.PeerTLS = selfSignedFiles(t, "127.0.0.1", time.Hour)
	spec.PeerTLS.TrustedCAFile = bundleOf(t, trusted, spec.PeerTLS)
	needed, spare := checkSecondVoter(t, spec, peerURL, peerPortTrusting(t, tls.VersionTLS13, trusted))
	assert.ErrorContains(t, needed, "rejects that certificate")
	assert.NoError(t, spare)
}
