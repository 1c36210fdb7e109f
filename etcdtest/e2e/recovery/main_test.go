// Package recovery_test founds, moves and restores real servers through the hooks of package
// manifest, and runs the commands of docs/runbook.md and docs/recovery.md.
package recovery_test

import (
	"testing"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

func TestMain(m *testing.M) { kit.SlowMain(m) }
