package learner_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestPeerURLWithoutSchemeIsRefusedWithReadableRule(t *testing.T) {
	for _, address := range []string{"localhost:2380", "node-2.example.org:2380", "10.0.0.4:2380", "[::1]:2380"} {
		t.Run(address, func(t *testing.T) {
			joiner, err := learner.NewJoiner(clustertest.New("http://a:2380"), "new", member.Config{})
			require.NoError(t, err)
			_, err = joiner.Join(t.Context(), address)
			var input *member.InputError
			require.ErrorAs(t, err, &input)
			assert.Contains(t, input.Rule, "https")
			assert.NotRegexp(t, `: (localhost|node-2\.example\.org)$|path segment`, input.Rule, "the host is neither a scheme nor a path")
		})
	}
}
