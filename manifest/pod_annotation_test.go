package manifest

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

func TestReadAndEditRecogniseAnnotationWithFirstOrAllClientURLs(t *testing.T) {
	const first, all = "http://10.0.0.12:2379", "http://10.0.0.12:2379,http://10.0.1.12:2379"
	spec := hookSpec(t)
	spec.AdvertiseClientURLs = strings.Split(all, ",")
	rendered, err := spec.renderFor(StaticPod, startOf(twoMembers))
	require.NoError(t, err)
	require.Contains(t, string(rendered), clientURLsKey+": "+first+"\n")

	for annotation, derived := range map[string]bool{first: true, all: true, "http://proxy:2379": false} {
		inSpec, afterMove := annotation, annotation
		if derived {
			inSpec, afterMove = "", "http://a:1"
		}
		pod := strings.Replace(string(rendered), clientURLsKey+": "+first, clientURLsKey+": "+annotation, 1)
		r, err := Read(StaticPod, "", []byte(pod))
		require.NoError(t, err)
		assert.Empty(t, r.Unplaced)
		assert.Equal(t, inSpec, r.Spec.Pod.Annotations[clientURLsKey])

		same, err := Edit(StaticPod, "", []byte(pod), map[string]string{advertiseClient: all})
		require.NoError(t, err)
		assert.Equal(t, pod, string(same), "a change would restart the pod")
		moved, err := Edit(StaticPod, "", []byte(pod), map[string]string{advertiseClient: "http://a:1,http://b:1"})
		require.NoError(t, err)
		assert.Contains(t, string(moved), clientURLsKey+": "+afterMove+"\n")
	}
}

func TestProbeWarningAdvisesProbeThatReleaseServes(t *testing.T) {
	for tag, want := range map[string]string{"3.5.11-0": "use /livez", "3.5.10": "serializable=true or", "3.4.13-0": "use a tcpSocket", "mine": "use a tcpSocket"} {
		s, err := scan(StaticPod, []byte("{apiVersion: v1, kind: Pod, spec: {containers: [{image: 'etcd:"+tag+"', command: [etcd], startupProbe: {httpGet: {path: /health}}}]}}"))
		require.NoError(t, err)
		assert.Contains(t, warningsDuring(t, func(ctx context.Context) { hostfile.Warn(ctx, s.pod.checkProbes()) }), want)
	}
}

func TestValidateRefusesMirrorPodAnnotation(t *testing.T) {
	s := Spec{Version: newest, Bare: true, Pod: Pod{Annotations: map[string]string{"kubernetes.io/config.mirror": "1"}}}
	assert.ErrorContains(t, s.Validate(), "kubelet does not start")
}
