package rebuild

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPrintedWordsStayTextInShell(t *testing.T) {
	for _, text := range []string{"/etc/etcd.yaml", "http://[::1]:2379", "it's $HOME\n"} {
		out, err := exec.Command("sh", "-c", "printf %s "+shellWord(text)).Output()
		require.NoError(t, err)
		assert.Equal(t, text, string(out))
	}
}
