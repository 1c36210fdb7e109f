package kit

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

// BuildCommand puts etcdjoin beside the test binary, so that both are deleted together.
var BuildCommand = sync.OnceValues(func() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	program := filepath.Join(filepath.Dir(self), "etcdjoin")
	build := exec.Command("go", "-C", "../../..", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", program, "./examples/etcdjoin")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return program, nil
})
