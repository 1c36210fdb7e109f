package manifest

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/yamltext"
)

// checkProbes finds that the kubelet would restart a learner that needs long to catch up.
func (p *podScan) checkProbes() error {
	for _, name := range []string{"startupProbe", "livenessProbe"} {
		probe := yamltext.Child(p.container, name)
		target := yamltext.Scalar(probe, "httpGet", "path")
		if learnerFailsProbe(target) {
			return reason.Advise(fmt.Errorf("the pod's %s uses %s, which a learner fails: the kubelet restarts etcd after about %d s, even during a snapshot", name, target, secondsUntilRestart(probe)),
				fmt.Sprintf("if the join can take longer, use %s or raise failureThreshold", p.probeForLearner()))
		}
	}
	return nil
}

// learnerFailsProbe reports whether a learner fails a probe with this HTTP path.
func learnerFailsProbe(target string) bool {
	if strings.HasPrefix(target, "/health") {
		return !strings.Contains(target, "serializable=true")
	}
	return strings.HasPrefix(target, "/readyz")
}

// secondsUntilRestart returns how long the kubelet runs a container that always fails this probe.
func secondsUntilRestart(probe *yaml.Node) int {
	number := func(key string, byDefault int) int {
		n, _ := strconv.Atoi(yamltext.Scalar(probe, key))
		return cmp.Or(n, byDefault)
	}
	return number("initialDelaySeconds", 0) + number("failureThreshold", 3)*number("periodSeconds", probePeriod)
}

// probeForLearner describes a probe that a learner of the pod's release passes. The peer port also
// suits an unknown release.
func (p *podScan) probeForLearner() string {
	const peerPort = "a tcpSocket probe of the peer port"
	if v := imageVersion(yamltext.Scalar(p.container, "image")); !v.IsZero() {
		return cmp.Or(livePath(v), peerPort)
	}
	return peerPort
}
