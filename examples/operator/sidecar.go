package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

// runSidecar serves two probes that report which key this pod sees, because the kubelet does not
// confirm the update of a mounted ConfigMap. The startup probe delays etcd until the key exists.
// The readiness probe passes when the key is sealed.
func runSidecar(podName string) error {
	path := filepath.Join(keysDir, podName+".json")
	probes := http.NewServeMux()
	probes.Handle("GET /exists", keyProbe(path, key.exists))
	probes.Handle("GET /sealed", keyProbe(path, key.sealed))
	server := http.Server{Addr: ":2382", Handler: probes, ReadHeaderTimeout: 10 * time.Second}
	return server.ListenAndServe()
}

func keyProbe(path string, passes func(key) bool) http.HandlerFunc {
	return func(response http.ResponseWriter, _ *http.Request) {
		var k key
		text, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(text, &k)
		}
		if err != nil || !passes(k) {
			http.Error(response, "waiting for the operator; see the ConfigMap "+statusName, http.StatusServiceUnavailable)
		}
	}
}
