package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/manifest"
)

const (
	smallPod = "static pod, " + thousandWrites
	largePod = "static pod, " + ordinaryLoad

	// imageVariable names the image of etcd. It is set only for the copy of this program that runs on a test host.
	imageVariable = "ETCDJOIN_BENCH_IMAGE"

	// roundsPerScript keeps each run on the test host within the time limit of its scripts.
	roundsPerScript = 3
)

// unsealed is the baseline for the cost of the seal. Its pod always starts once.
var unsealed = method{"SkipSeal", func(ctx context.Context, from caller, h *host) (moments, error) {
	config := h.config()
	config.SkipSeal = true
	return joinWithConfig(ctx, from, h.address, config)
}}

var (
	podMethods   = []method{ours, unsealed, kubeadm}
	podScenarios = []string{smallPod, largePod}
)

func runSmallPod(b *bench) {
	b.withKubelet(func() {
		for round := range b.runs {
			for _, w := range inTurn(round, podMethods...) {
				b.apart(func(b *bench) {
					c := b.start(1)
					putThousandWrites(c)
					b.join(smallPod, w, c, b.newPod(c))
				})
			}
		}
	})
}

func runLargePod(b *bench) {
	b.withKubelet(func() {
		c := b.startToReuse(1)
		putSmallKeys(c)
		for round := range b.runs {
			for _, w := range inTurn(round, podMethods...) {
				h := b.newPod(c)
				b.joinUnderWrites(largePod, w, c, h)
				b.leave(c, h)
			}
		}
	})
}

var pods atomic.Int32

// newPod returns a host with a new name for its pod, so that the kubelet keeps no back-off from an earlier join.
func (b *bench) newPod(c *etcdtest.Cluster) *host {
	name := fmt.Sprintf("etcd-%d-%d", os.Getpid(), pods.Add(1))
	address := c.NewServer("joiner")
	h := &host{
		address: address, spec: b.specFor(c, address),
		file: "/etc/kubernetes/manifests/" + name + ".yaml", logs: "/var/log/pods/kube-system_" + name + "-*/etcd/*.log",
	}
	h.spec.Pod = manifest.Pod{Name: name, Image: os.Getenv(imageVariable)}
	b.Cleanup(func() { b.must(h.kill()) })
	return h
}

// withKubelet calls measure on a test host. On any other machine it boots such a host, runs the current scenario
// there in a copy of this program, and takes over its samples.
func (b *bench) withKubelet(measure func()) {
	if os.Getenv(imageVariable) != "" {
		measure()
		return
	}
	commands, runs := b.hostCommands()
	hosts := exec.CommandContext(b.Context(), "bash", "../.ci/hosts", "trial")
	hosts.Stdin = strings.NewReader(commands)
	output, err := hosts.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 77 {
		_, reason, _ := strings.Cut(string(output), "not run: ")
		b.result.Skipped = strings.TrimSpace(reason)
		return
	}
	reports := regexp.MustCompile(`\{"machine":.*`).FindAll(output, -1)
	if err != nil || len(reports) != runs {
		b.Fatalf("the test host has completed %d of %d runs (%v):\n%s", len(reports), runs, err, output)
	}
	for _, text := range reports {
		var r report
		b.must(json.Unmarshal(text, &r))
		b.result.merge(r.Results[0])
	}
}

// hostCommands returns the input for "bash .ci/hosts trial", and the number of reports that it prints.
func (b *bench) hostCommands() (commands string, runs int) {
	self, err := os.Executable()
	b.must(err)
	cache, err := os.UserCacheDir()
	b.must(err)
	etcd, image := etcdtest.Binary(b, b.etcd), "test.invalid/bench:"+b.etcd
	inCache, err := filepath.Rel(cache, etcd)
	b.must(err)
	commands = fmt.Sprintf("new kubelet\n1 copy %s\n1 copy %s\n", self, etcd) +
		// The host has no Go, so etcdtest must find its server in the cache. Each image runs the host's programs.
		fmt.Sprintf("1 install -D /usr/local/bin/etcd ~/.cache/%s; ctr -n k8s.io images tag test.invalid/pause:1 %s\n", inCache, image)
	for left := b.rounds(1, 2*roundsPerScript); left > 0; left -= roundsPerScript {
		commands += fmt.Sprintf("1 %s=%s %s -etcd %s -scenario %s -runs %d -json ~/samples.json; cat ~/samples.json\n",
			imageVariable, image, filepath.Base(self), b.etcd, b.result.Name, min(left, roundsPerScript))
		runs++
	}
	return commands, runs
}
