package manifest

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReadUnitReportsDirectoriesOfUserAsUnknown(t *testing.T) {
	for _, dir := range []string{
		"/home/a/.config/systemd/user", "/home/a/.config/systemd/user.control", "/home/a/.local/share/systemd/user",
		"/etc/systemd/user", "/usr/lib/systemd/user", "/run/user/1000/systemd/transient", "/run/user/1000/systemd/generator.late",
	} {
		unit := dir + "/etcd.service"
		readWith := func(flags string) (Reading, error) {
			return ReadUnit(hostFiles(map[string]string{unit: "[Service]\nExecStart=/etcd " + flags, "/c": "data-dir: d"}), unit)
		}
		for _, flags := range []string{
			"--data-dir=%S/d", "--data-dir=%C/d", "--data-dir=%E/d", "--data-dir=%L/d", "--data-dir=%t/d", "--data-dir=%h/d",
			"", "--data-dir=d", "--data-dir=/d --wal-dir=w", "--config-file=c", "--config-file=/c",
			"\nWorkingDirectory=%S", "--data-dir=/d\nEnvironmentFile=-%E/etcd",
		} {
			_, err := readWith(flags)
			assert.ErrorContains(t, err, "only systemd can look up", "%s: %s", dir, flags)
		}

		r, err := readWith("--data-dir=%N\nWorkingDirectory=/w")
		require.NoError(t, err, dir)
		assert.Equal(t, "/w/etcd", r.Spec.DataDir)

		r, err = readWith("--data-dir=/d --cert-file=a --client-crl-file=b")
		require.NoError(t, err, dir)
		assert.Empty(t, r.Spec.ClientTLS.CertFile)
		assert.Empty(t, r.Spec.Settings)
		assert.Len(t, r.Unplaced, 2)
	}
}
