package kubelet

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/manifest/internal/yamltext"
)

func TestDefaultPullPolicyIsAlwaysOnlyForTagLatest(t *testing.T) {
	for image, want := range map[string]string{
		"etcd:latest": "Always", "etcd:latest@sha256:0a": "Always", "host:5000/etcd": "Always",
		"etcd:3.7.5": "IfNotPresent", "etcd@sha256:0a": "IfNotPresent", "etcd:3.7.5@sha256:0a": "IfNotPresent",
	} {
		assert.Equal(t, want, PullPolicy(yamltext.First([]byte("image: "+image))), image)
	}
}
