package manifest

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// enable links these units of the folder etc, as "systemctl enable" does.
func (h *deployedHost) enable(units ...string) {
	require.NoError(h.t, os.MkdirAll(h.at("etc/multi-user.target.wants"), 0o700))
	for _, unit := range units {
		require.NoError(h.t, os.Symlink(h.at("etc/"+unit), h.at("etc/multi-user.target.wants/"+unit)))
	}
}

const alsoStartsEtcd = "etcd3.service also starts etcd on this data"

func TestStoppedVoterStartsFromEnabledUnitWithOtherName(t *testing.T) {
	onDeployedHost(t, deployments["unit with other name"], func(h *deployedHost) {
		h.enable("etcd3.service")
		var commands systemctl
		h.change = func(c *member.Config) {
			start := h.spec.Systemd(h.at(hooksUnit), commands.run).Start
			c.Start = func(ctx context.Context, s member.StartSpec) error { defer h.startEtcd(); return start(ctx, s) }
		}
		err := h.call("boot", "Systemd")
		require.ErrorIs(t, err, member.ErrHook)
		assert.Regexp(t, alsoStartsEtcd+", and is not sealed.*manifest.ExistingUnit", err.Error())
		assert.Equal(t, []string{"systemctl start --no-block etcd3.service"}, commands.calls)
		assert.NoFileExists(t, h.at(hooksUnit))
		assert.NoFileExists(t, h.at(hooksEnvFile))

		h.change = nil
		assert.ErrorContains(t, h.call("restart", "Systemd"), alsoStartsEtcd)
		assert.NoError(t, h.call("boot", "ExistingUnit"), "the hint works")
		assert.Regexp(t, `etcd.service does not exist, and the enabled unit .*etcd3.service starts etcd on this data\. [^.]*\. Next: name that unit`,
			h.call("join", "Systemd"))
	})
}

func TestStoppedVoterIsNotStartedFromUnitWithOtherNameThatForcesNewCluster(t *testing.T) {
	onDeployedHost(t, deployments["unit with other name"], func(h *deployedHost) {
		h.enable("etcd3.service")
		require.NoError(t, os.Mkdir(h.at("etc/etcd3.service.d"), 0o700))
		require.NoError(t, os.WriteFile(h.at("etc/etcd3.service.d/a.conf"), []byte("[Service]\nEnvironment="+forceVariable), 0o600))
		var commands systemctl
		h.change = func(c *member.Config) { c.Start = h.spec.Systemd(h.at(hooksUnit), commands.run).Start }
		require.ErrorContains(t, h.call("boot", "Systemd"), "etcd3.service sets force-new-cluster")
		assert.Empty(t, commands.calls)
	})
}

func TestSealOfUnusedCopyOfUnitFails(t *testing.T) {
	d := unitDeployment(hooksUnit, installedUnit("", installedFlags), "", "etc/etcd3.service", installedUnit("", installedFlags))
	onDeployedHost(t, d, func(h *deployedHost) {
		h.enable("etcd3.service")
		assert.ErrorContains(t, h.call("join", "ExistingUnit"), alsoStartsEtcd+", and is not sealed")
	})
}

func TestVoterWithTwoEnabledUnitsStartsFromUnitOfHooks(t *testing.T) {
	d := unitDeployment(hooksUnit, installedUnit("", installedFlags), "", "etc/etcd3.service", installedUnit("", installedFlags))
	onDeployedHost(t, d, func(h *deployedHost) {
		h.enable("etcd.service", "etcd3.service")
		var commands systemctl
		config, err := ExistingUnit(h.t.Context(), h.at(hooksUnit), commands.run)
		require.NoError(t, err)
		start := startAlone(cluster.Member{ID: voter.MemberID, Name: "cp-2", PeerURLs: []string{ownInstalledURL}})
		start.Restart = true
		require.NoError(t, config.Start(h.t.Context(), start))
		assert.Contains(t, commands.calls, "systemctl enable etcd.service")
		assert.ErrorContains(t, config.MayAdd(h.t.Context(), cluster.Member{Name: "cp-2", PeerURLs: start.PeerURLs}), alsoStartsEtcd)
	})
}

func TestOtherUnitIsIgnoredUnlessItStartsEtcdOnSameDataAtBoot(t *testing.T) {
	own := installedUnit("", installedFlags)
	for name, tc := range map[string]struct {
		unit    string
		enabled bool
	}{
		"disabled copy":  {own, false},
		"second cluster": {strings.ReplaceAll(own, "DIR/data", "DIR/events"), true},
		"backup script":  {"[Service]\nEnvironment=ETCD_DATA_DIR=DIR/data\nExecStart=/missing/etcd-backup.sh\n", true},
		"other program":  {"[Service]\nExecStart=/missing/sshd\n", true},
	} {
		onDeployedHost(t, unitDeployment(hooksUnit, own, "", "etc/etcd3.service", tc.unit), func(h *deployedHost) {
			h.enable("etcd.service")
			if tc.enabled {
				h.enable("etcd3.service")
			}
			assert.NoError(t, h.call("boot", "ExistingUnit"), name)
			assert.NoError(t, h.call("restart", "ExistingUnit"), name)
		})
	}
}
