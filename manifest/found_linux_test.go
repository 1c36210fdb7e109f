package manifest

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The founder's server runs, so sealing would hide the pod's file and stop it.
func TestEnsureKeepsRunningPodOfClusterThatIsInUse(t *testing.T) {
	for _, state := range []string{"new", existing} {
		h := newFounderHost(t, "existing pod")
		path := h.config.HostFile.(*hostFile).path
		pod := strings.NewReplacer("state=new", "state="+state+"\n    - --listen-peer-urls="+joiner.PeerURLs[0],
			"initial-cluster=", "initial-cluster=cp-1=http://10.0.0.11:2380,").Replace(read(t, path))
		require.NoError(t, os.WriteFile(path, []byte(pod), 0o600))
		writeFoundersLog(t, h.spec.DataDir, "")
		defer lockDatabase(t, h.spec)()

		_, err := h.ensure(t.Context())
		require.NoError(t, err, state)
		assert.Equal(t, pod, read(t, path))
		assert.NoFileExists(t, stoppingName(path))
	}
}
