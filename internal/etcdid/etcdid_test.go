package etcdid_test

import (
	"crypto/fips140"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/etcdid"
)

// The test repeats itself in a new process, because Go reads GODEBUG only at its start.
func TestIDOfEtcdsDefaultMemberIsComputedInStrictFIPSMode(t *testing.T) {
	require.Equal(t, "8e9e05c52164694d", etcdid.Of([]byte("http://localhost:2380etcd-cluster")).String())
	if fips140.Enforced() {
		return
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "GODEBUG=fips140=only")
	out, err := child.CombinedOutput()
	require.NoError(t, err, "%.1500s", out)
}
