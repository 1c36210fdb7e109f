package manifest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest/internal/access"
)

func TestRestartIsRefusedOnlyIfUserOfUnitCertainlyCannotReadKey(t *testing.T) {
	files, otherUser := selfSignedFiles(t, "127.0.0.1", time.Hour), os.Getuid()+1
	if access.CheckRead(files.KeyFile, otherUser) == nil {
		t.Skip("the mode of a file is no evidence in the temporary directory")
	}
	m := cluster.Member{ID: 2, Name: "m2", PeerURLs: []string{"https://127.0.0.1:1"}}
	flags := fmt.Sprintf("DIR/etcd --name=m2 --data-dir=DIR/data --listen-peer-urls=%s --initial-advertise-peer-urls=%[1]s --peer-cert-file=%s --peer-key-file=%s",
		m.PeerURLs[0], files.CertFile, files.KeyFile)
	for name, tc := range map[string]struct {
		option           string
		stopped, refuses bool
	}{
		"other user":      {refuses: true},
		"state elsewhere": {option: "StateDirectory=etcd", refuses: true},
		"stopped":         {stopped: true},
		"root":            {option: "User=root"},
		"owner":           {option: fmt.Sprint("User=", os.Getuid())},
		"unknown user":    {option: "User=from-a-directory-service"},
		"capability":      {option: "AmbientCapabilities=CAP_DAC_READ_SEARCH"},
		"ExecStartPre":    {option: "ExecStartPre=+/bin/true"},
		"credential":      {option: "LoadCredential=key:/key"},
		"prefix":          {option: "ExecStart=\nExecStart=!" + flags},
	} {
		unit := unitWithFiles(t, map[string]string{"etcd": "", "sample.service": fmt.Sprintf("[Service]\nUser=%d\nExecStart=%s\n%s\n", otherUser, flags, tc.option)})
		require.NoError(t, os.Chmod(filepath.Join(filepath.Dir(unit), "etcd"), 0o700))
		config, err := ExistingUnit(t.Context(), unit, (&systemctl{}).run)
		require.NoError(t, err)
		ctx := hostfile.With(asCommand(beforeRemovalOf(t.Context(), m)), func(c *hostfile.Call) { c.InRestart = true })
		if err := config.HostFile.CheckRestart(ctx, hostfile.StartSpec(startAlone(m)), !tc.stopped); tc.refuses {
			assert.ErrorContains(t, err, "cannot read the key "+files.KeyFile, name)
		} else {
			assert.NoError(t, err, name)
		}
	}
}
