package classify

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSocketErrorsOfWindowsAreRecognised(t *testing.T) {
	assert.True(t, Refused(errors.New("connectex: No connection could be made because the target machine actively refused it.")))
	reset := errors.New("authentication handshake failed: wsarecv: An existing connection was forcibly closed by the remote host.")
	assert.True(t, ConnectionClosed(reset))
	assert.Equal(t, Retry, Of(reset))
}

func TestRequestWithoutResponseIsFailedConnection(t *testing.T) {
	assert.True(t, NoConnection(`https://new:2380: Get "https://new:2380/members": context deadline exceeded`))
	assert.True(t, NoConnection("https://new:2380: connection refused"))
}
