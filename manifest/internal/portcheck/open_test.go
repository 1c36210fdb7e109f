package portcheck

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLoopbackListenerCountsAsOpenOnlyIfPeerURLIsLoopbackToo(t *testing.T) {
	for peerURL, want := range map[string]int{"https://10.0.0.1:2380": 0, "https://127.0.0.2:2380": 1} {
		s := Server{PeerURLs: []string{peerURL}, ListenClient: []string{"http://127.0.1.1:2379"}}
		assert.Len(t, s.ports()[0].listeners, want, peerURL)
	}
}
