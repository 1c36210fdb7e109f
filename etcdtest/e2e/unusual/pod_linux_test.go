package unusual_test

import (
	"bytes"
	"context"
	"log"
	"os"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// The rows of this file need only a server that follows the pod's file, so the program takes the part of the kubelet.
// etcdtest/e2e/hosts tests the real one.

func runPods(p *program) error { return runPodsWithFlags(p) }

// runPodsWithOutdatedFounder lets the founder advertise a former address from its second boot on. etcd ignores
// that flag once it has data, except in its requests to other members.
func runPodsWithOutdatedFounder(p *program) error {
	if p.number > 1 || p.boot == 1 {
		return runPods(p)
	}
	return runPodsWithFlags(p, "--initial-advertise-peer-urls=http://"+p.subnet()+".99:2380")
}

// runPodsWithFlags runs etcd with flags that override those of the pod.
func runPodsWithFlags(p *program, flags ...string) error {
	path, etcd := p.dir+"/manifests/etcd.yaml", p.process(etcdBinary)
	p.spec.Pod.Image = "test.invalid/etcd:" + p.spec.Version.String()
	p.hooks = func(_ call, spec manifest.Spec) (member.Config, error) {
		config := spec.StaticPod(path)
		config.Exited = nil // the ready-made hook reads the logs of a real kubelet
		return config, nil
	}
	go func() {
		var running []byte
		for range time.Tick(100 * time.Millisecond) {
			if file, _ := os.ReadFile(path); !bytes.Equal(file, running) { // a missing file stops the pod
				running = file
				if err := replacePod(etcd, file, flags); err != nil {
					log.Fatal(err)
				}
			}
		}
	}()
	return os.MkdirAll(p.dir+"/manifests", 0o700)
}

func replacePod(etcd *manifest.Process, file []byte, flags []string) error {
	if err := etcd.Stop(context.Background()); err != nil || file == nil {
		return err
	}
	var pod struct {
		Spec struct{ Containers []struct{ Command []string } }
	}
	if err := yaml.Unmarshal(file, &pod); err != nil {
		return err
	}
	return etcd.Start(context.Background(), append(pod.Spec.Containers[0].Command[1:], flags...)...)
}
