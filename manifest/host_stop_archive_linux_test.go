package manifest

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestOnlyReadyMadeHooksRefuseTakeoverIfDataCannotBeArchived(t *testing.T) {
	spec, elsewhere := hookSpec(t), hookSpec(t)
	withData(t, elsewhere)
	require.NoError(t, os.Symlink(filepath.Join(elsewhere.DataDir, "member"), filepath.Join(spec.DataDir, "member")))
	dir, configs := spec.dataDir(), hosts(t, spec)
	stop := configs["static pod"].Stop
	wrapped := func(ctx context.Context) error { return stop(ctx) }
	supervised := spec.ConfigFile(filepath.Join(t.TempDir(), "etcd.yaml"), nil, wrapped)
	for name, tc := range map[string]struct {
		stop    func(context.Context) error
		dataDir member.DataDir
		refused bool
	}{
		"static pod":          {stop, dir, true},
		"systemd":             {configs["systemd"].Stop, dir, true},
		"process":             {configs["process"].Stop, dir, true},
		"pointer to DataDir":  {stop, &dir, true},
		"plain directory":     {stop, elsewhere.dataDir(), false},
		"wrapped DataDir":     {stop, struct{ DataDir }{dir}, false},
		"wrapped Stop":        {wrapped, dir, false},
		"caller's supervisor": {supervised.Stop, dir, false},
		"no Stop":             {nil, dir, false},
		"no DataDir":          {stop, nil, false},
	} {
		ctx := hostfile.WithRetireHooks(t.Context(), hostfile.RetireHooks{Stop: tc.stop, DataDir: tc.dataDir})
		assert.NoError(t, checkRetirement(ctx), "%s, without a running voter", name)
		err := checkRetirement(hostfile.WithRunningVoter(ctx, joiner))
		assert.Equal(t, tc.refused, err != nil, "%s: %v", name, err)
	}
}
