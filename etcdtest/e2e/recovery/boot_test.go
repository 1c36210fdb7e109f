package recovery_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// etcd exits with this setting.
const missingLog = "/missing/etcd.log"

func TestVotersBootFromTheirFilesAndRestartRepairsThoseWithoutQuorum(t *testing.T) {
	t.Parallel()
	s := newSite(t, toolsRelease, "", 2)
	for _, h := range s.hosts {
		h.stop()
		h.settings = map[string]string{"log-outputs": missingLog}
	}
	inParallel(s.hosts, func(h *host) { assert.NoError(t, h.join()) })
	require.NoError(t, s.hosts[0].found(nil))
	s.write(1, s.hosts...)

	for _, h := range s.hosts {
		h.stop()
		h.settings = nil
		file, err := os.ReadFile(h.file)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(h.file, append(file, "log-outputs: ["+missingLog+"]\n"...), 0o600))
	}
	require.ErrorContains(t, s.hosts[0].join(), "until you call Restart")
	inParallel(s.hosts, func(h *host) {
		j, err := learner.NewJoiner(s.client(), h.name, h.config(h.spec()))
		if assert.NoError(t, err) {
			_, err = j.Restart(kit.Within(t, waitTimeout), h.address.PeerURL)
			assert.NoError(t, err)
		}
	})
	s.write(1, s.hosts...)
}

// The host reboots between the installation of a release and its Restart, so its file has names that this release lacks.
func TestVoterBootsFromFileOfFormerReleaseAndSpecReadsReleaseFromBinary(t *testing.T) {
	t.Parallel()
	s := &site{t: t, release: "3.6.18", ports: etcdtest.Start(t, 0)}
	h := s.addHost()
	spec := h.spec()
	spec.Version, spec.Without = version.Version{}, nil
	_, err := manifest.Founding{Name: h.name, PeerURLs: []string{h.address.PeerURL}}.Ensure(kit.Within(t, waitTimeout), h.config(spec))
	require.NoError(t, err)
	s.write(1, h)
	h.stop()

	h.process.Program = etcdtest.Binary(t, toolsRelease)
	config := h.config(spec)
	require.Equal(t, toolsRelease, config.ServerVersion.String())
	j, err := learner.NewJoiner(s.client(), h.name, config)
	require.NoError(t, err)
	_, err = j.Join(kit.Within(t, waitTimeout), h.address.PeerURL)
	require.NoError(t, err)
	s.write(1, h)
}

func TestVoterBootsOnItsDataAlthoughSpecNamesOtherDirectory(t *testing.T) {
	t.Parallel()
	s := newSite(t, toolsRelease, "", 3)
	founder, other, stepping := s.hosts[0], s.hosts[1], s.hosts[2]
	for h, boot := range map[*host]func() error{
		founder: func() error { return founder.found(nil) },
		other:   func() error { return other.join(rejoin) },
		stepping: func() error {
			config := stepping.config(stepping.spec())
			config.Rejoin = true
			j, err := learner.NewJoiner(s.client(), stepping.name, config)
			ctx := kit.Within(t, waitTimeout)
			for step := (member.StepResult{}); err == nil && step.Did != member.DoDone; time.Sleep(step.After) {
				step, err = j.Step(ctx, stepping.address.PeerURL, step.Memory)
			}
			return err
		},
	} {
		id, dir, outdated := h.data().MemberID, h.dir, filepath.Join(t.TempDir(), "data")
		h.stop()
		h.dir = outdated
		require.NoError(t, boot())
		h.dir = dir
		s.write(1, h)
		assert.Equal(t, id, h.data().MemberID)
		assert.NoDirExists(t, outdated)
	}

	// A removed member's successor gets the directory of the Spec.
	old := other.data().MemberID
	require.NoError(t, member.Leave(kit.Within(t, waitTimeout), s.client(), old, other.config(other.spec())))
	other.dir = filepath.Join(t.TempDir(), "data")
	t.Cleanup(other.stop)
	require.NoError(t, other.join(rejoin))
	assert.NotContains(t, []cluster.ID{0, old}, other.data().MemberID)
}
