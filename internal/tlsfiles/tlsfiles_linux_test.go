package tlsfiles

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestLoadRefusesNamedPipeWithoutWriter(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, syscall.Mkfifo(path, 0o600))
	_, err := Files{TrustedCAFile: path}.Load("ClientTLS")
	assert.ErrorContains(t, err, "is a pipe without data")
}

// The shell passes such a path for <(command).
func TestPipeIsReadUntilItsSlowWriterEnds(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	time.AfterFunc(50*time.Millisecond, func() {
		w.WriteString("content")
		w.Close()
	})
	text, err := readPEM("ClientTLS.TrustedCAFile", fmt.Sprintf("/dev/fd/%d", r.Fd()))
	require.NoError(t, err)
	assert.Equal(t, "content", string(text))
}
