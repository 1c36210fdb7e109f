// Package facts_test checks the library's conclusions on real servers: which server responds at a
// URL, whether a member is dead or removed, and whether a learner is ready for promotion.
package facts_test

import (
	"testing"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

func TestMain(m *testing.M) { kit.SlowMain(m) }
