// Package quorum_test plays the situations in which etcd accepts a promotion or a removal that stops all writes.
package quorum_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestMain(m *testing.M) { kit.SlowMain(m) }

const release = "3.7.5"

// start runs a slow test in parallel, on server processes.
func start(t *testing.T, voters int, opts ...etcdtest.Option) *etcdtest.Cluster {
	kit.SkipUnlessAllVersions(t)
	t.Parallel()
	return etcdtest.Start(t, voters, append([]etcdtest.Option{etcdtest.WithVersion(release)}, opts...)...)
}

func followers(c *etcdtest.Cluster) []*etcdtest.Server {
	leader := c.Leader()
	return slices.DeleteFunc(c.Servers(), func(s *etcdtest.Server) bool { return s == leader })
}

func idOf(s *etcdtest.Server) cluster.ID { return cluster.ID(s.MemberID()) }

// warnings collects the texts of warning events.
type warnings struct{ strings.Builder }

func (w *warnings) record(c *member.Config) { c.Observe = w.observe }

func (w *warnings) observe(e member.Event) {
	if e.Kind == member.Warned || e.Kind == member.OneWay {
		fmt.Fprintln(w, e.Kind, e.Text)
	}
}
