package hosts_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// The container records its key at each start, from the environment and from the mounted file.
const keyReader = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: reader}
spec:
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: reader}}
  template:
    metadata: {labels: {app: reader}}
    spec:
      nodeName: $NAME
      hostNetwork: true
      tolerations: [{operator: Exists}]
      terminationGracePeriodSeconds: 1
      containers:
      - name: reader
        image: ` + imageRepository + `/etcd:$RELEASE
        command:
        - busybox
        - sh
        - -c
        - |
          read file </keys/$(POD_NAME).yaml
          echo "variable=$KEY file=$file" >>/out/starts
          until busybox rm /out/exit 2>/dev/null; do busybox sleep 1; done
        env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: KEY, valueFrom: {configMapKeyRef: {name: keys, key: reader-0.yaml}}}
        volumeMounts: [{name: keys, mountPath: /keys}, {name: out, mountPath: /out}]
      volumes:
      - {name: keys, configMap: {name: keys}}
      - {name: out, hostPath: {path: /var/reader, type: DirectoryOrCreate}}
`

// requirePodReadsCurrentKey checks the claims of examples/operator/design.md about a changed ConfigMap.
func (h *host) requirePodReadsCurrentKey() {
	const (
		configMaps   = "/api/v1/namespaces/default/configmaps"
		pod          = "/api/v1/namespaces/default/pods/reader-0"
		statefulSets = "/apis/apps/v1/namespaces/default/statefulsets"
		mounted      = "/var/lib/kubelet/pods/*/volumes/*configmap/keys/reader-0.yaml"
	)
	request := h.apiClient()
	setKey := func(value string) {
		request(http.MethodPatch, configMaps+"/keys", fmt.Sprintf(`{"data": {"reader-0.yaml": %q}}`, value))
	}
	readAtStart := func(n int) string {
		script := fmt.Sprintf("sed -n %dp /var/reader/starts | grep .", n)
		h.await(script)
		return h.run(script)
	}
	request(http.MethodPost, configMaps, "metadata: {name: keys}\ndata: {reader-0.yaml: first}")
	request(http.MethodPost, statefulSets, h.expand(keyReader))
	require.Equal(h.t, "variable=first file=first", readAtStart(1))

	setKey("second")
	h.run("touch /var/reader/exit")
	require.Contains(h.t, readAtStart(2), "variable=second", "a restarted container")

	setKey("third")
	request(http.MethodDelete, pod, "")
	require.Equal(h.t, "variable=third file=third", readAtStart(3), "a new pod")

	time.Sleep(3 * time.Second) // the start of a container also refreshes the file
	setKey("fourth")
	time.Sleep(2 * time.Second)
	h.site.logf("the file before the annotation: %s", h.run("cat "+mounted))
	annotated := time.Now()
	request(http.MethodPatch, pod, `{"metadata": {"annotations": {"key": "fourth"}}}`)
	h.await("grep fourth " + mounted)
	require.Less(h.t, time.Since(annotated), 45*time.Second, "the annotation must refresh the file before the periodic sync does")
	h.run("touch /var/reader/exit")
	require.Equal(h.t, "variable=fourth file=fourth", readAtStart(4), "a restarted container after the annotation")
	request(http.MethodDelete, statefulSets+"/reader", "")
}

// apiClient returns a function that sends a request to the API server with the host's admin.conf, and requires success.
func (h *host) apiClient() func(method, path, body string) {
	field := func(name string) []byte {
		value, err := base64.StdEncoding.DecodeString(h.exec("sed -n 's/.*"+name+": //p' /etc/kubernetes/admin.conf", "").succeeds())
		require.NoError(h.t, err)
		return value
	}
	cert, err := tls.X509KeyPair(field("client-certificate-data"), field("client-key-data"))
	require.NoError(h.t, err)
	config := &tls.Config{Certificates: []tls.Certificate{cert}, RootCAs: x509.NewCertPool()}
	require.True(h.t, config.RootCAs.AppendCertsFromPEM(field("certificate-authority-data")))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}, Timeout: patience}

	return func(method, path, body string) {
		h.site.logf("%s %s", method, path)
		request, err := http.NewRequestWithContext(h.t.Context(), method, "https://"+apiEndpoint+path, strings.NewReader(body))
		require.NoError(h.t, err)
		request.Header.Set("Content-Type", "application/yaml")
		if method == http.MethodPatch {
			request.Header.Set("Content-Type", "application/merge-patch+json")
		}
		response, err := client.Do(request)
		require.NoError(h.t, err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		require.NoError(h.t, err)
		require.Less(h.t, response.StatusCode, http.StatusMultipleChoices, "%s", text)
	}
}
