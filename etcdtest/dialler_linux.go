package etcdtest

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

const canIdentifyDialler = true

// dialled reports whether the local process pid opened conn. acceptedAt is the time when conn was
// accepted.
func dialled(pid int, conn *net.TCPConn, acceptedAt time.Time) bool {
	if conn == nil {
		return false
	}
	far := conn.RemoteAddr().(*net.TCPAddr).AddrPort()
	near := conn.LocalAddr().(*net.TCPAddr).AddrPort()
	inode := sockets.inode(far, near, acceptedAt)
	return inode != "" && holdsSocket(pid, inode)
}

// sockets caches the kernel's connection tables. Reading them takes milliseconds, and a partitioned
// server dials 40 times per second.
var sockets kernelTables

type kernelTables struct {
	mu   sync.Mutex
	read time.Time // when the last read began
	text string
}

// minReadInterval is the minimum interval between two reads.
const minReadInterval = 50 * time.Millisecond

// inode returns the inode of the socket from local to remote, or "". It uses tables that were read
// after since.
func (k *kernelTables) inode(local, remote netip.AddrPort, since time.Time) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.read.After(since) {
		time.Sleep(time.Until(k.read.Add(minReadInterval)))
		k.read = time.Now()
		four, _ := os.ReadFile("/proc/net/tcp")
		six, _ := os.ReadFile("/proc/net/tcp6")
		k.text = string(four) + string(six)
	}
	for _, family := range []func(netip.Addr) []byte{netip.Addr.AsSlice, mapped} {
		_, rest, found := strings.Cut(k.text, procNetAddress(local, family)+" "+procNetAddress(remote, family)+" ")
		if f := strings.Fields(rest[:min(len(rest), 200)]); found && len(f) > 6 {
			return f[6]
		}
	}
	return ""
}

// mapped returns the 16-byte form of a, which dual-stack sockets use.
func mapped(a netip.Addr) []byte {
	raw := a.As16()
	return raw[:]
}

// procNetAddress formats an address as in /proc/net/tcp: 32-bit words in native byte order, then the
// port, all in hex.
func procNetAddress(end netip.AddrPort, family func(netip.Addr) []byte) string {
	var text strings.Builder
	for raw := family(end.Addr().Unmap()); len(raw) >= 4; raw = raw[4:] {
		fmt.Fprintf(&text, "%08X", binary.NativeEndian.Uint32(raw))
	}
	return fmt.Sprintf("%s:%04X", text.String(), end.Port())
}

// holdsSocket reports whether the process has this socket open.
func holdsSocket(pid int, inode string) bool {
	fds, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, fd := range fds {
		if to, err := os.Readlink(fd); err == nil && to == "socket:["+inode+"]" {
			return true
		}
	}
	return false
}
