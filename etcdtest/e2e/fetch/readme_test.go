package fetch_test

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReadmeBlocksPassInEmptyModule(t *testing.T) {
	needsInstallSwitch(t)
	page := inRepo(t).read("README.md")
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(page, -1)
	require.Len(t, blocks, 3) // examples/readme runs the other two
	u := newUser(t)
	u.publishCheckout()

	u.write("main.go", blocks[0][1])
	u.run("sh", "-ec", regexp.MustCompile("go mod init [^`]*").FindString(page))
	assert.FileExists(t, filepath.Join(u.dir, "join")) // examples/readme runs its code on free ports

	u.write("join_test.go", inRepo(t).read("examples/readme/join_test.go"))
	assert.Contains(t, u.run("sh", "-ec", regexp.MustCompile("go get "+etcdServer+"[^`]*").FindString(page)), "PASS")
}
