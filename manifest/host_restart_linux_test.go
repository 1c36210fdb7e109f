package manifest

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRestartIsRefusedIfHostForcesNewCluster(t *testing.T) {
	const dropIn = "[Service]\nEnvironment=ETCD_FORCE_NEW_CLUSTER=true\n"
	start, fake := startOf(twoMembers), &systemctl{}
	start.Restart = true
	refuses := func(name string, err error) {
		assert.ErrorContains(t, err, "force-new-cluster", name)
		assert.Empty(t, fake.takeCalls(), name)
	}
	for _, text := range []string{dropIn, dropIn + "Environment=ETCD_PROXY=on\n", "[Service]\nExecStart=\nExecStart=/usr/bin/etcd --force-new-cluster\n"} {
		spec := hookSpec(t)
		withData(t, spec)
		refuses(text, spec.Systemd(unitWithFiles(t, map[string]string{"sample.service.d/a.conf": text}), fake.run).Start(t.Context(), start))
	}
	for name, files := range map[string]map[string]string{
		"drop-in":     {"sample.service": packagedUnit, "sample.service.d/a.conf": dropIn},
		"env file":    {"sample.service": packagedUnit, "sample": "ETCD_FORCE_NEW_CLUSTER=1\n"},
		"variable":    {"sample.service": packagedUnit, "sample": "DAEMON_ARGS=--force-new-cluster\n"},
		"config file": {"sample.service": "[Service]\nExecStart=DIR/etcd --config-file DIR/etcd.yml\n", "etcd.yml": "data-dir: DIR/data\nforce-new-cluster: true\n"},
	} {
		unit := unitWithFiles(t, files)
		withData(t, Spec{DataDir: filepath.Dir(unit) + "/data"})
		config, err := ExistingUnit(t.Context(), unit, fake.run)
		require.NoError(t, err, name)
		refuses(name, config.Start(t.Context(), start))
	}
	pod, err := ExistingPod(unitWithFiles(t, map[string]string{"sample.service": "apiVersion: v1\nkind: Pod\nspec:\n  containers:\n  - command: [etcd, --data-dir=DIR/data, --force-new-cluster]\n"}))
	require.NoError(t, err)
	refuses("existing pod", pod.Start(t.Context(), start))
	spec := hookSpec(t)
	spec.Settings = map[string]string{"force-new-cluster": "true"}
	for name, config := range hosts(t, spec) {
		refuses(name, config.Start(t.Context(), start))
	}
}

func TestRestartWarnsOfOtherFaultInDropIn(t *testing.T) {
	spec, start, fake := hookSpec(t), startOf(twoMembers), &systemctl{}
	withData(t, spec)
	start.Restart = true
	unit := unitWithFiles(t, map[string]string{"sample.service.d/a.conf": "[Service]\nEnvironment=ETCD_PROXY=on\n"})
	warned := warningsDuring(t, func(ctx context.Context) { require.NoError(t, spec.Systemd(unit, fake.run).Start(ctx, start)) })
	assert.Regexp(t, "a.conf.*proxy", warned)
	assert.Contains(t, fake.calls, "systemctl restart --no-block sample.service")
}
