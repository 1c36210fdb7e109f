package clustertest_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

func TestClusterPanicsIfCreatedOutsideSynctestBubbleAndUsedInside(t *testing.T) {
	c := clustertest.New("http://a:2380")
	for _, use := range []func(){func() { c.Members() }, func() { c.Kill(1) }, func() { _, _ = c.List(t.Context()) }} {
		synctest.Test(t, func(t *testing.T) {
			defer func() { assert.Contains(t, recover(), "inside synctest.Test") }()
			use()
		})
	}
}
