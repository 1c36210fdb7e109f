package sockets

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
)

var peerPorts = []uint16{2380}

// line returns a socket as the kernel prints it.
func line(local, remote, state string) string {
	hex := func(text string) (words string) {
		address := netip.MustParseAddrPort(text)
		for word := range slices.Chunk(address.Addr().AsSlice(), 4) {
			words += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(word))
		}
		return fmt.Sprintf("%s:%04X", words, address.Port())
	}
	return fmt.Sprintf("   0: %s %s %s 00000000:00000000 00:00000000\n", hex(local), hex(remote), state)
}

func procWith(tcp, tcp6 string) fstest.MapFS {
	proc := fstest.MapFS{"net/tcp": {Data: []byte("  sl  local_address rem_address   st tx_queue rx_queue\n" + tcp)}}
	if tcp6 != "" {
		proc["net/tcp6"] = &fstest.MapFile{Data: []byte(tcp6)}
	}
	return proc
}

var (
	listener    = line("192.0.2.2:2380", "0.0.0.0:0", listening)
	anyListener = line("[::]:2380", "[::]:0", listening)
	fromVoter   = line("192.0.2.2:2380", "192.0.2.1:4000", established)
)

func TestReadIgnoresConnectionFromPrimaryToSecondaryAddress(t *testing.T) {
	proc := procWith(listener+fromVoter, "")
	assert.Equal(t, Undialled, Read(t.Context(), proc, peerPorts, netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")))
	assert.Equal(t, Dialled, Read(t.Context(), proc, peerPorts, netip.MustParseAddr("192.0.2.2")))
}

func TestReadCountsOnlyIncomingConnectionsOfOtherHosts(t *testing.T) {
	const timeWait = "06"
	for name, tc := range map[string]struct {
		tcp, tcp6 string
		want      Port
	}{
		"no socket":          {"", "", Unknown},
		"loopback listener":  {line("127.0.0.1:2380", "0.0.0.0:0", listening), "", Unknown},
		"other port":         {line("192.0.2.2:2379", "0.0.0.0:0", listening), "", Unknown},
		"unreadable line":    {listener + strings.Repeat("x", 1<<20), "", Unknown},
		"only a listener":    {listener, "", Undialled},
		"own connection":     {listener + line("192.0.2.2:2380", "192.0.2.2:4000", established), "", Undialled},
		"sidecar":            {listener + line("192.0.2.2:2380", "127.0.0.6:4000", established), "", Undialled},
		"outgoing":           {listener + line("192.0.2.2:4000", "192.0.2.1:2380", established), "", Undialled},
		"closed":             {listener + line("192.0.2.2:2380", "192.0.2.1:4000", timeWait), "", Undialled},
		"mapped loopback":    {"", anyListener + line("[::ffff:192.0.2.2]:2380", "[::ffff:127.0.0.1]:4000", established), Undialled},
		"voter":              {listener + fromVoter, anyListener, Dialled},
		"voter, mapped IPv4": {"", anyListener + line("[::ffff:192.0.2.2]:2380", "[::ffff:192.0.2.1]:4000", established), Dialled},
		"voter, IPv6":        {listener, line("[2001:db8::2]:2380", "[2001:db8::1]:4000", established), Dialled},
	} {
		assert.Equal(t, tc.want, Read(t.Context(), procWith(tc.tcp, tc.tcp6), peerPorts), name)
	}
}

func TestReadReturnsUnknownWithoutTableOrTime(t *testing.T) {
	assert.Equal(t, Unknown, Read(t.Context(), fstest.MapFS{}, peerPorts))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	assert.Equal(t, Unknown, Read(ctx, procWith(listener, ""), peerPorts))
}

func FuzzReadNeverReportsDialledPortAsUndialled(f *testing.F) {
	f.Add(listener + anyListener + "0: :094C : 0A")
	f.Fuzz(func(t *testing.T, text string) {
		assert.NotEqual(t, Undialled, Read(t.Context(), procWith(text+"\n"+fromVoter, text), peerPorts))
	})
}
