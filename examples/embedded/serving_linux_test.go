package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// The join fails, because the next boot could mount other data over that of the voter.
func TestProgramKeepsServingIfJoinFailsBesideItsServingVoter(t *testing.T) {
	fstab := filepath.Join(t.TempDir(), "fstab")
	withFstab := []string{"unshare", "--map-root-user", "--mount", "sh", "-ec", `mount --bind "$0" /etc/fstab; exec "$@"`, fstab}
	h := newHosts(t, 1)[0].start("found").await(succeeded)
	require.NoError(t, os.WriteFile(fstab, fmt.Appendf(nil, "/dev/sdz %s ext4 defaults 0 2\n", h.Dir), 0o600))
	if out, err := exec.Command(withFstab[0], append(withFstab[1:], "true")...).CombinedOutput(); err != nil {
		t.Skipf("needs a mount namespace and /etc/fstab: %v: %s", err, out)
	}

	h.launcher = withFstab
	h.start("run").await(keepsRunning).await("runs without the disk")
	h.putKey()
	h.assertHasKey()
}
