package hosts

import (
	"context"
	"flag"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // the tests mostly wait for servers; the command line overrides this
	goleak.VerifyTestMain(m)
}

const (
	a = "http://a:2380"
	b = "http://b:2380"
	c = "http://c:2380"
	d = "http://d:2380"
	e = "http://e:2380"
)

// machine returns the hooks of a fake host. For a real host, package manifest provides them.
func machine(h *clustertest.Host) member.Config {
	return member.Config{Start: h.Start, StopMember: h.StopMember, Exited: h.Exited, DataDir: h}
}

// within returns a context with a timeout. Long timeouts are cheap in virtual time.
func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// voters returns the names of the voters.
func voters(fake *clustertest.Cluster) []string {
	var names []string
	for _, m := range fake.Members() {
		if !m.Learner {
			names = append(names, m.Name)
		}
	}
	return names
}
