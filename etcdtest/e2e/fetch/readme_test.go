package fetch_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReadmeBlocksPassInEmptyModule(t *testing.T) {
	needsInstallSwitch(t)
	page := inRepo(t).read("README.md")
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(page, -1)
	require.Len(t, blocks, 3)
	u := newUser(t)
	u.publishCheckout()
	for i, name := range []string{"join.go", "gate.go", "join_test.go"} {
		u.write(name, blocks[i][1])
	}
	assert.Contains(t, u.run("sh", "-ec", regexp.MustCompile("go mod init [^`]*").FindString(page)), "PASS")
}
