package manifest

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEditedUnitWarnsOfDefaultStartTimeoutOnlyForLargeDatabase(t *testing.T) {
	for _, tc := range []struct {
		options string
		size    int64
		warns   bool
	}{
		{"Type=notify", largeDatabase, true},
		{"Type=notify", 1 << 20, false},
		{"Type=simple", largeDatabase, false},
		{"Type=notify\nTimeoutStartSec=infinity", largeDatabase, false},
		{"Type=notify\nTimeoutSec=0", largeDatabase, false},
	} {
		unit, start := unitWithFiles(t, map[string]string{"sample.service": "[Service]\nExecStart=DIR/etcd --data-dir=DIR/data\n" + tc.options}), startOf(twoMembers)
		start.DBSize = tc.size
		config, err := ExistingUnit(t.Context(), unit, (&systemctl{}).run)
		require.NoError(t, err)
		for name, call := range map[string]func(context.Context){
			"MayAdd": func(ctx context.Context) {
				require.NoError(t, config.MayAdd(hostfile.With(ctx, func(call *hostfile.CheckCall) { call.DBSize = tc.size }), joiner))
			},
			"Start":     func(ctx context.Context) { require.NoError(t, config.Start(ctx, start)) },
			"EditStart": func(ctx context.Context) { require.NoError(t, EditStart(SystemdUnit, unit, nil)(ctx, start)) },
		} {
			assert.Equal(t, tc.warns, strings.Contains(warningsDuring(t, call), "TimeoutStartSec"), "%s: %v", name, tc)
		}
	}
}

func TestUnitExitedWarnsAfterHalfOfStartTimeout(t *testing.T) {
	unit := unitWithFiles(t, map[string]string{"sample.service": packagedUnit, "systemctl": "#!/bin/sh\necho \"$UNIT_STATE\"\n"})
	require.NoError(t, os.Chmod(filepath.Dir(unit)+"/systemctl", 0o700))
	t.Setenv("PATH", filepath.Dir(unit))
	since := time.Now().Add(-time.Hour).UTC().Format("Mon 2006-01-02 15:04:05 MST")
	for state, warns := range map[string]bool{
		"SubState=start\nTimeoutStartUSec=1h 30min":                    true,
		"SubState=start\nTimeoutStartUSec=5h":                          false,
		"SubState=start\nTimeoutStartUSec=infinity":                    false,
		"SubState=running\nTimeoutStartUSec=1min 30s":                  false,
		"SubState=failed\nResult=timeout\nTimeoutStartUSec=1min 30s":   true,
		"SubState=failed\nResult=exit-code\nTimeoutStartUSec=1min 30s": false,
	} {
		t.Setenv("UNIT_STATE", "FragmentPath="+unit+"\nStateChangeTimestamp="+since+"\n"+state)
		warned := warningsDuring(t, func(ctx context.Context) { _ = unitExited(unit)(ctx) })
		assert.Equal(t, warns, strings.Contains(warned, "start timeout"), state)
	}
}
