package join_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

// After "etcdctl member update", the founder's peer URL is correct, but its server still listens on the former one.
func TestHintForFounderOnWrongInterfaceNamesItsListener(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	ports := etcdtest.Start(t, 0)
	peerURL, clientURL := kit.DeadURL(ports), kit.DeadURL(ports)
	c := etcdtest.Start(t, 1, kit.AsProcess, etcdtest.ForVoter(1,
		etcdtest.WithPeerURLs(func(string) []string { return []string{peerURL} }),
		etcdtest.WithClientURLs(func(string) []string { return []string{clientURL} })))
	giveUpSoon := func(c *member.Config) { c.StallTimeout = 15 * time.Second }
	_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), c, c.NewServer("second"), giveUpSoon)
	require.Regexp(t, "does not report its version.*Next: .*let that voter listen there", err)
}
