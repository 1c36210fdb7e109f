// Package join_test calls the library as an installer with its own hooks does: joins, restarts and removals with
// each kind of TLS, login and endpoint, and the errors and advice for wrong settings.
package join_test

import (
	"testing"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

func TestMain(m *testing.M) { kit.Main(m) }
