package manifest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/member"
)

// The setting is deleted from other files than a pod's. With SkipSeal, a join changes no file of a running voter.
func TestForceNewClusterOfRunningVoterFailsJoinOnlyIfItsPodKeepsIt(t *testing.T) {
	const warning = "sets force-new-cluster, so each start"
	for _, skipSeal := range []bool{false, true} {
		for form, edit := range map[Form]*strings.Replacer{
			StaticPod:  strings.NewReplacer("- --name=", "- --force-new-cluster\n    - --name="),
			ConfigFile: strings.NewReplacer("\nname:", "\nforce-new-cluster: true\nname:"),
		} {
			onSupervisedHost(t, form, func(t *testing.T, h *supervisedHost) {
				h.config.SkipSeal = skipSeal
				h.join(t.Context())
				require.NotContains(t, h.warned, warning)
				h.frozen.Store(true)
				require.NoError(t, os.WriteFile(h.path, []byte(edit.Replace(read(t, h.path))), 0o600))
				time.Sleep(time.Second)

				plan, err := h.joiner().Plan(t.Context(), sealedURL)
				require.NoError(t, err)
				assert.Equal(t, member.DoDone, plan.Do)
				assert.Equal(t, 1, strings.Count(plan.String(), warning), plan)
				if _, err := h.joiner().Join(t.Context(), sealedURL); skipSeal || form != StaticPod {
					require.NoError(t, err)
				} else {
					require.ErrorIs(t, err, member.ErrHook)
					assert.Regexp(t, warning+".*Next: remove that setting now; if etcd has already started", err.Error())
				}
				assert.Equal(t, 1, strings.Count(h.warned, warning), h.warned)
				assert.Equal(t, !skipSeal, h.isSealed())
				deletes := !skipSeal && form != StaticPod
				assert.Equal(t, deletes, !strings.Contains(read(t, h.path), "force-new-cluster"))
				assert.Equal(t, deletes, strings.Contains(h.warned, deletedForce), h.warned)
			})
		}
	}
}

func TestForceNewClusterIsFoundInEveryFileOfService(t *testing.T) {
	const dropIn = "[Service]\nEnvironment=ETCD_FORCE_NEW_CLUSTER=true\n"
	for name, files := range map[string]map[string]string{
		"environment file": {"sample.service": packagedUnit, "sample": "ETCD_FORCE_NEW_CLUSTER=1\n"},
		"variable":         {"sample.service": packagedUnit, "sample": "DAEMON_ARGS=--force-new-cluster\n"},
		"drop-in":          {"sample.service": packagedUnit, "sample.service.d/a.conf": dropIn},
	} {
		config, err := ExistingUnit(t.Context(), unitWithFiles(t, files), (&systemctl{}).run)
		require.NoError(t, err, name)
		assert.ErrorContains(t, config.HostFile.Audit(), "sample.service", name)
	}

	unit := filepath.Join(t.TempDir(), "etcd.service")
	config := hookSpec(t).Systemd(unit, (&systemctl{}).run)
	require.NoError(t, config.Start(t.Context(), startOf(twoMembers)))
	require.NoError(t, config.HostFile.Audit())
	require.NoError(t, os.Mkdir(unit+".d", 0o700))
	require.NoError(t, os.WriteFile(unit+".d/a.conf", []byte(dropIn), 0o600))
	assert.ErrorContains(t, config.HostFile.Audit(), unit, "drop-in of a rendered unit")
}
