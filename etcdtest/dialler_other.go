//go:build !linux

package etcdtest

import (
	"net"
	"time"
)

const canIdentifyDialler = false

// dialled is never called, because [OnlyFrom] fails the test on this system.
func dialled(int, *net.TCPConn, time.Time) bool { return false }
