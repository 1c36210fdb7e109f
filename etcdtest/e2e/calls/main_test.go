// Package calls_test makes the same ordinary calls on embedded servers and on processes.
// It is a package of its own, because every embedded server permanently enlarges the metrics of its process.
package calls_test

import (
	"testing"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

func TestMain(m *testing.M) { kit.Main(m) }
