package atomicfile

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// aclWithReader returns the result of "setfacl -m u:UID:r" for a file with the mode 0600.
func aclWithReader(uid uint32) []byte {
	const version, owner, user, group, mask, others, noID = 2, 0x01, 0x02, 0x04, 0x10, 0x20, 1<<32 - 1
	acl := binary.LittleEndian.AppendUint32(nil, version)
	for _, e := range []struct {
		tag, permissions uint16
		id               uint32
	}{{owner, 6, noID}, {user, 4, uid}, {group, 0, noID}, {mask, 4, noID}, {others, 0, noID}} {
		acl = binary.LittleEndian.AppendUint16(acl, e.tag)
		acl = binary.LittleEndian.AppendUint16(acl, e.permissions)
		acl = binary.LittleEndian.AppendUint32(acl, e.id)
	}
	return acl
}

// Without the ACL, the named user could no longer read the file, and the file's group could.
func TestWriteKeepsACLOnlyWithModeKeep(t *testing.T) {
	path, want := filepath.Join(t.TempDir(), "etcd.yml"), aclWithReader(uint32(os.Geteuid()))
	require.NoError(t, os.WriteFile(path, []byte("old"), 0o600))
	if err := unix.Setxattr(path, aclAttribute, want, 0); err != nil {
		t.Skipf("this file system has no ACLs: %v", err)
	}
	got := make([]byte, 1024)

	changed, err := Write(path, []byte("edited"), Keep)
	require.NoError(t, err)
	require.True(t, changed)
	size, err := unix.Getxattr(path, aclAttribute, got)
	require.NoError(t, err)
	assert.Equal(t, want, got[:size])

	_, err = Write(path, []byte("replaced"), Mode)
	require.NoError(t, err)
	_, err = unix.Getxattr(path, aclAttribute, got)
	assert.ErrorIs(t, err, unix.ENODATA)
}
