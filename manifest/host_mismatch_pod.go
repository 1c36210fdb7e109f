package manifest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// maxPodFileSize is the size above which the kubelet skips a file.
const maxPodFileSize = 10 << 20

// podMismatches returns the finder for the existing pod at path.
func podMismatches(path string) mismatchFinder {
	return func() []mismatch {
		data, _ := location{StaticPod, path}.bytes() // the hooks report this error
		all := otherFilesOfPod(path, podKey(data))
		if s, err := scan(StaticPod, data); err == nil && s.pod.checkDataPaths() != nil {
			all = append(all, mismatch{inFile(s.pod.checkDataPaths(), path), refusesAdd})
		}
		return all
	}
}

// checkDataPaths returns an error if the host's path of the data depends on a variable of the container.
func (p *podScan) checkDataPaths() error {
	const rule = "%s has %s, which only the kubelet expands: write the value instead"
	for _, f := range filter([]fileSetting{p.get("data-dir"), p.get("wal-dir")}, fileSetting.isKnown) {
		if f.dynamic {
			return fault(f.line, rule, f.label, cmp.Or(f.value, "valueFrom"))
		}
		if m := innermost(p.mounts(), f.value); m != nil && m.hostPath != nil && m.subPathExpr != "" {
			return fault(m.mountPath.Line, rule, "the volume of "+f.label, "the subPathExpr "+m.subPathExpr)
		}
	}
	return nil
}

// podMismatches returns the finder for the pod that is rendered from s to path.
func (s Spec) podMismatches(path string) mismatchFinder {
	return func() []mismatch {
		if s.Pod.Patch == nil {
			return otherFilesOfPod(path, cmp.Or(s.Pod.Namespace, podNamespace)+"/"+cmp.Or(s.Pod.Name, podName))
		}
		r, _ := s.resolve()
		patched, _ := s.Pod.Patch(podTree(&r).bytes()) // Render reports this error
		return otherFilesOfPod(path, podKey(patched))
	}
}

// otherFilesOfPod reports the files beside path that describe the pod with this key. The kubelet
// reads every file whose name does not start with a dot, and runs the last one in sort order.
func otherFilesOfPod(path, key string) (all []mismatch) {
	dir, name := filepath.Split(path)
	list, err := os.ReadDir(cmp.Or(dir, "."))
	unread := []error{onlyIf(!errors.Is(err, fs.ErrNotExist), err)}
	for _, f := range list {
		other := filepath.Join(dir, f.Name())
		if key == "" || f.Name() == name || strings.HasPrefix(f.Name(), ".") || leadsTo(other, path) {
			continue
		}
		data, err := atomicfile.Read(other, maxPodFileSize+1)
		switch {
		case errors.Is(err, fs.ErrPermission):
			unread = append(unread, err)
		case podKey(data) == key:
			all = append(all, secondPodFile(path, other, key))
		}
	}
	if err := errors.Join(unread...); err != nil {
		all = append(all, mismatch{err: fmt.Errorf("cannot check whether the kubelet runs another file instead of %s: %w", path, err)})
	}
	return all
}

func secondPodFile(path, other, key string) mismatch {
	wins := filepath.Base(other) > filepath.Base(path)
	when := cmp.Or(only(wins, "because it is later in sort order"), "while that file is removed for a stop or for sealing")
	return mismatch{fmt.Errorf("%s also describes the pod %s, and the kubelet runs it instead of %s %s. Next: move %[1]s out of that directory, which can stop the running pod for 20 s", other, key, path, when), max(refusesAddIf(wins), refusesTakeover)}
}

// leadsTo reports whether link is a symbolic link to path, and so always has the same content.
func leadsTo(link, path string) bool {
	root := os.DirFS("/")
	return realPath(root, hostPath(link)) == realPath(root, hostPath(path))
}

// podKey returns the NAMESPACE/NAME by which the kubelet identifies the pod in a file; "" if the
// kubelet skips the file.
func podKey(data []byte) string {
	if len(data) > maxPodFileSize || !bytes.Contains(data, []byte("Pod")) || checkEntryCount(data) != nil {
		return ""
	}
	docs, _ := loadAll(data) // the kubelet ignores faults after the first document
	if len(docs) == 0 || checkAliases(docs[0], "the kubelet") != nil {
		return ""
	}
	pod, meta := docs[0], child(docs[0], "metadata")
	valid := checkKind(pod) == nil && checkPodType("", pod, podSchema) == nil && len(items(child(pod, "spec", "containers"))) > 0
	return only(valid && nameOf(meta) != "", cmp.Or(scalar(child(meta, "namespace")), "default")+"/"+nameOf(meta))
}
