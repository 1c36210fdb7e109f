package manifest

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestRejoinKeepsVoterWhoseDiskOfFstabIsUnmounted(t *testing.T) {
	former := datadir.Fstab
	defer func() { datadir.Fstab = former }()
	datadir.Fstab = filepath.Join(t.TempDir(), "fstab")
	for kind := range renderedHosts {
		v := newCoveredVoter(t, kind, "etcd")
		list := func(options string) {
			require.NoError(t, os.WriteFile(datadir.Fstab, []byte("/dev/null "+v.point+" ext4 "+options+"\n"), 0o600))
		}
		list("nofail")
		require.NoError(t, v.config.MayAdd(t.Context(), joiner), "no member has run on this host")
		withData(t, v.spec)
		require.NoError(t, v.config.Start(t.Context(), v.start))
		require.NoError(t, os.RemoveAll(v.spec.DataDir))

		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New("http://10.0.0.11:2380", sealedURL, "http://10.0.0.13:2380")
			fake.SetName(2, "cp-2")
			fake.Kill(2)
			h := &supervisedHost{t: t, cluster: fake, config: v.config}
			h.config.Rejoin = true
			_, err := h.joiner().Join(t.Context(), sealedURL)
			require.ErrorIs(t, err, member.ErrHook, kind)
			require.ErrorContains(t, err, "the disk that /etc/fstab mounts at "+v.point+" is not mounted", kind)
			_, listed := fake.Member(2)
			assert.True(t, listed, kind)
		})

		list("noauto")
		assert.NoError(t, v.config.MayAdd(t.Context(), joiner), "the disk is retired")
	}
}
