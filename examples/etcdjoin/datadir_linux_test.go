package main

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/etcdjoin/internal/exitcode"
)

func TestJoinRefusesPromotionIfEtcdUsesAnotherDataDir(t *testing.T) {
	dir := installCommand(t)
	c := etcdtest.Start(t, 1, etcdtest.WithVersion(release))
	s := c.NewServer("node-2")
	installEtcd(t, dir)
	wrapper := writeFile(t, dir, "wrapper", `#!/bin/sh
[ "$1" = --version ] && exec ./etcd --version
sed 's/configured$/actual/' "${1#--config-file=}" >actual.yaml
exec ./etcd --config-file=actual.yaml
`)
	join := exec.CommandContext(t.Context(), dir+"/etcdjoin", "join", s.Name, s.PeerURL, "--endpoints", c.Endpoints()[0], "--timeout", "3m", "--read-within", "2s",
		"--exec", wrapper, "--", "--data-dir="+dir+"/configured", "--advertise-client-urls="+s.ClientURL, "--listen-metrics-urls="+s.MetricsURL)
	join.Dir, join.Env = dir, append(join.Environ(), "HOME="+dir)
	out, _ := join.CombinedOutput()
	t.Logf("%s", out)

	assert.Equal(t, exitcode.Operator, join.ProcessState.ExitCode())
	assert.Regexp(t, "(?s)etcd's file was misread.*does not use the data directory", string(out))
	list, err := c.Client().MemberList(t.Context())
	require.NoError(t, err)
	require.Len(t, list.Members, 2)
	assert.True(t, list.Members[0].IsLearner || list.Members[1].IsLearner, "the learner was promoted")
}
