package manifest

import (
	"fmt"
	"path/filepath"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
)

// usualPodDir is the staticPodPath of kubeadm and of most other installers. Only tests change it.
var usualPodDir = "/etc/kubernetes/manifests"

// copyMismatches reports the files in usualPodDir that run the pod with this key on the data in dir, if path is
// elsewhere. The hooks would stop no pod, and the kubelet would restart etcd on the directory that they have archived.
func copyMismatches(path, key string, dir DataDir) (all []error) {
	if dir.Dir == "" || fspath.SameFile(filepath.Dir(path), usualPodDir) {
		return nil
	}
	// findFilesOfPod skips the file that it gets, and no pod has a hidden name.
	originals, _ := findFilesOfPod(filepath.Join(usualPodDir, ".none"), key) // an unreadable file is no evidence
	for _, original := range originals {
		theirs, _ := location{StaticPod, original}.load() // a faulty file names no data
		if theirs.dataDir().database() == dir.database() && !leadsTo(original, path) && !fspath.SameFile(original, path) {
			all = append(all, reason.Advise(fmt.Errorf("%s seems to be a copy, because %s describes the same pod and data, so this call could not stop that pod", path, original),
				"pass the file that the kubelet runs; if the kubelet does not watch "+usualPodDir+", move "+original+" away"))
		}
	}
	return all
}
