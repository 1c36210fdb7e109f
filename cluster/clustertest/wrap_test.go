package clustertest_test

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
)

// If wrap.Cluster lacked an optional interface, the library would skip a check in the tests that embed it.
func TestWrappedClusterKeepsEachSimulatedMethodOfRealClient(t *testing.T) {
	client := reflect.TypeFor[*cluster.EtcdClient]()
	for method := range client.Methods() {
		name := method.Name
		_, simulated := reflect.TypeFor[*clustertest.Cluster]().MethodByName(name)
		_, kept := reflect.TypeFor[wrap.Cluster]().MethodByName(name)
		assert.Equal(t, simulated, kept, name)
	}
}
