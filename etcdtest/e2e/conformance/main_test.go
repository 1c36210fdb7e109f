// Package conformance_test runs the same cases on clustertest and on real servers, so that the in-memory cluster
// behaves like etcd. A claim about etcd that clustertest simulates belongs here.
package conformance_test

import (
	"testing"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

func TestMain(m *testing.M) { kit.Main(m) }
