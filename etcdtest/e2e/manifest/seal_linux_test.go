package manifest_test

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
)

// handwrittenSettings replace the seal in the files of a voter. env has neither an initial cluster nor its state.
var handwrittenSettings = map[string]func(h *host, env string){
	"discovery-srv as a variable": func(h *host, env string) { h.writeEnvironment(env + "ETCD_DISCOVERY_SRV=cluster.invalid\n") },
	"discovery-srv as a flag": func(h *host, env string) {
		h.writeEnvironment(env)
		h.addFlag("--discovery-srv=cluster.invalid")
	},
	"discovery-srv in a config file": func(h *host, _ string) {
		spec, err := h.spec.For(h.start)
		require.NoError(h.t, err)
		config, err := spec.Render(manifest.ConfigFile)
		require.NoError(h.t, err)
		require.NoError(h.t, os.WriteFile(h.file+".yaml", []byte(withoutSeal(config)+"discovery-srv: cluster.invalid\n"), 0o600))
		h.writeEnvironment("")
		h.addFlag("--config-file=" + h.file + ".yaml")
	},
	"discovery": func(h *host, env string) {
		h.writeEnvironment(env + "ETCD_DISCOVERY=" + kit.DeadURL(h.cluster) + "\n")
	},
	"an outdated peer URL": func(h *host, env string) {
		former := h.cluster.NewServer("former").PeerURL
		env = regexp.MustCompile("(?m)^ETCD_INITIAL_ADVERTISE_PEER_URLS=.*").ReplaceAllString(env, "ETCD_INITIAL_ADVERTISE_PEER_URLS="+former)
		h.writeEnvironment(env + "ETCD_INITIAL_CLUSTER=" + h.Name + "=" + former + "\nETCD_INITIAL_CLUSTER_STATE=new\n")
	},
}

func withoutSeal(file []byte) string {
	return regexp.MustCompile(`(?im)^(# etcdjoin/member-id|(ETCD_)?initial.cluster(.state)?)[=:].*\n`).ReplaceAllString(string(file), "")
}

func (h *host) writeEnvironment(text string) {
	require.NoError(h.t, os.WriteFile(h.spec.Unit.EnvironmentFile, []byte(text), 0o600))
}

func (h *host) addFlag(flag string) {
	command := "ExecStart=" + h.spec.Unit.Program
	h.write(strings.Replace(h.read(), command, command+" "+flag, 1))
}

// joinExistingUnit calls Join with the hooks that edit the host's unit.
func (h *host) joinExistingUnit() {
	config, err := manifest.ExistingUnit(h.t.Context(), h.file, func(_ context.Context, _ string, args ...string) error {
		if verb := args[0]; verb == "start" || verb == "restart" {
			return h.run(verb == "restart")
		}
		return nil
	})
	require.NoError(h.t, err)
	config.Observe, config.Exited = kit.LogEvents(h.t), nil
	j, err := learner.NewJoiner(kit.NewClient(h.cluster), h.Name, config)
	require.NoError(h.t, err)
	_, err = j.Join(kit.Within(h.t, 2*time.Minute), h.PeerURL)
	require.NoError(h.t, err)
}

func TestUnitWithSettingsThatEtcdIgnoresIsSealedAndStartsOnlyWithData(t *testing.T) {
	level.Need(t, level.Large)
	unit := form{name: "systemd", hook: systemdHook, boot: bootUnit}
	for _, r := range kit.RepeatedReleases(t) {
		t.Run(r.Name, func(t *testing.T) {
			t.Parallel()
			h := newHost(t, etcdtest.Start(t, 2, etcdtest.WithVersion(r.Name)), r, unit)
			_, err := h.join()
			require.NoError(t, err)
			unitText := h.read()
			env, err := os.ReadFile(h.spec.Unit.EnvironmentFile)
			require.NoError(t, err)
			h.stop()
			for name, write := range handwrittenSettings {
				t.Log(name)
				h.write(unitText)
				write(h, withoutSeal(env))
				require.NoError(t, h.run(false))
				h.assertServesAs(h.start.MemberID)
				h.joinExistingUnit()

				h.stop()
				require.NoError(t, os.Rename(h.Dir, h.Dir+".kept"))
				require.NoError(t, h.run(false))
				assert.ErrorContains(t, h.waitExit(), "cannot fetch cluster info from peer urls", name)
				require.NoError(t, os.RemoveAll(h.Dir))
				require.NoError(t, os.Rename(h.Dir+".kept", h.Dir))

				require.NoError(t, h.run(false))
				h.assertServesAs(h.start.MemberID)
				h.stop()
				h.joinExistingUnit()
				h.stop()
			}
		})
	}
}
