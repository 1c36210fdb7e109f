package statefile_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/tests/founding"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/member/statefile"
	"github.com/etcdjoin/etcdjoin/version"
)

func TestFoundingClusterFailsIfJoinIsPendingOrStateFileIsDamaged(t *testing.T) {
	f := statefile.File{Path: filepath.Join(t.TempDir(), "join.json")}
	spec := manifest.Spec{Version: version.MustParse("3.7.5"), DataDir: t.TempDir(), AdvertiseClientURLs: []string{"http://10.0.0.1:2379"}}
	first := manifest.Founding{Name: "cp-1", PeerURLs: []string{"http://10.0.0.1:2380"}, Pending: f}
	require.NoError(t, f.Save(t.Context(), member.Intent{Do: member.DoAddLearner, At: time.Now(), Name: "cp-2", PeerURLs: []string{"https://10.0.0.2:2380"}, ClusterID: 0xc1}))
	err := founding.Refusal(t.Context(), t, spec, first)
	require.ErrorIs(t, err, manifest.ErrJoinPending)
	require.NoError(t, os.WriteFile(f.Path, []byte("?"), 0o600))
	err = founding.Refusal(t.Context(), t, spec, first)
	require.ErrorIs(t, err, statefile.ErrDamaged)
	require.NoError(t, f.Save(t.Context(), member.Intent{}))
	err = founding.Refusal(t.Context(), t, spec, first)
	require.NoError(t, err)
}
