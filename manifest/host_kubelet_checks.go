package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/kubelet"
	"github.com/etcdjoin/etcdjoin/manifest/internal/process"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/manifest/internal/yamltext"
)

// podMismatches returns the finder for the existing pod at path.
func podMismatches(path string) func() []error {
	return func() []error {
		data, _ := location{StaticPod, path}.bytes() // the hooks report this error
		all := podFileMismatches(path, kubelet.PodKey(data))
		file, err := scan(StaticPod, data)
		if err != nil {
			return all
		}
		now, _ := location{StaticPod, path}.parse(data) // faulty settings name no data
		all = append(all, copyMismatches(path, kubelet.PodKey(data), now.dataDir())...)
		all = append(all, uidMismatches(path, file.pod.doc.Root)...)
		for _, fault := range []error{kubelet.CheckComplete(file.pod.doc.Root), file.pod.checkDataPaths()} {
			if fault != nil {
				all = append(all, inFile(fault, path))
			}
		}
		return slices.Concat(all, renamedMismatches(file.settings, path, file.version), paddedListMismatches(file.settings, path, file.version))
	}
}

// checkDataPaths returns an error if the host's path of the data depends on a variable of the container.
func (p *podScan) checkDataPaths() error {
	const rule = "%s has %s, which only the kubelet expands: write the value instead"
	for _, f := range filter([]fileSetting{p.get("data-dir"), p.get("wal-dir")}, fileSetting.isKnown) {
		if f.dynamic {
			return f.fault(rule, f.label, cmp.Or(f.value, "valueFrom"))
		}
		if m := innermost(p.mounts(), f.value); m != nil && m.hostPath != nil && m.subPathExpr != "" {
			return fault(m.mountPath.Line, rule, "the volume of "+f.label, "the subPathExpr "+m.subPathExpr)
		}
	}
	return nil
}

// podMismatches returns the finder for the pod that is rendered from s to path.
func (s Spec) podMismatches(path string) func() []error {
	return func() []error {
		key := s.podKey()
		all := append(podFileMismatches(path, key), copyMismatches(path, key, s.dataDirIn(StaticPod))...)
		if s.Pod.Patch != nil {
			all = append(all, uidMismatches(path, yamltext.First(s.patchedPod()))...)
		}
		return all
	}
}

// uidMismatches reports a fixed UID of the pod at path. etcd could keep running with former settings, such as unsealed ones.
func uidMismatches(path string, pod *yaml.Node) []error {
	if !kubelet.HasFixedUID(pod) {
		return nil
	}
	return []error{reason.Advise(fmt.Errorf("the pod of %s has a fixed metadata.uid, so the kubelet does not restart etcd when that file changes", path),
		"remove that field while the other voters serve, because that restarts the pod")}
}

// podKey returns the namespace and the name of the pod that is rendered from s.
func (s Spec) podKey() string {
	if s.Pod.Patch == nil {
		return cmp.Or(s.Pod.Namespace, podNamespace) + "/" + cmp.Or(s.Pod.Name, podName)
	}
	return kubelet.PodKey(s.patchedPod())
}

// patchedPod returns the pod of s after Pod.Patch, which must be set. It ignores errors, because Render reports them.
func (s Spec) patchedPod() []byte {
	if len(s.AdvertisePeerURLs) == 0 { // the pod would lack its probes and annotations, and a JSON patch of them would fail
		s.AdvertisePeerURLs = []string{"http://127.0.0.1:2380"}
	}
	s.Name = cmp.Or(s.Name, podName)
	s.InitialCluster = InitialCluster{{Name: s.Name, PeerURLs: s.AdvertisePeerURLs}}.String()
	r, _ := s.resolve()
	patched, _ := s.Pod.Patch(podTree(&r).Bytes())
	return patched
}

// podFileMismatches returns the reasons why the kubelet would skip the file at path, which describes the pod with this key.
func podFileMismatches(path, key string) []error {
	all := otherFilesOfPod(path, key)
	if strings.HasPrefix(filepath.Base(path), ".") {
		err := reason.Advise(fmt.Errorf("%s is hidden, so the kubelet ignores it", path), "choose a file name without a leading dot")
		all = append(all, err)
	}
	return all
}

// otherFilesOfPod reports the files beside path that describe the pod with this key. The kubelet
// reads every file whose name does not start with a dot, and runs the last one in sort order.
func otherFilesOfPod(path, key string) (all []error) {
	others, err := findFilesOfPod(path, key)
	for _, other := range others {
		all = append(all, secondPodFile(path, other, key))
	}
	if err != nil {
		err = fmt.Errorf("cannot check whether the kubelet runs another file instead of %s: %w", path, err)
		all = append(all, finding.Doubt(err))
	}
	return all
}

// findFilesOfPod returns the files beside path that describe the pod with this key. The error names the unreadable ones.
func findFilesOfPod(path, key string) ([]string, error) {
	if key == "" {
		return nil, nil
	}
	return findPods(path, func(other string) bool { return other == key })
}

// BesideAPIServer implements [hostfile.File].
func (k kubeletSupervisor) BesideAPIServer() bool { return besideAPIServer(k.path) }

func besideAPIServer(path string) bool {
	found, _ := findPods(path, func(key string) bool { return strings.HasSuffix(key, "kube-apiserver") }) // an unreadable file is no evidence
	return len(found) > 0
}

// findPods returns the files beside path whose pod has a key that suits.
func findPods(path string, suits func(key string) bool) (others []string, _ error) {
	dir, name := filepath.Split(path)
	list, err := os.ReadDir(cmp.Or(dir, "."))
	var unread []error
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		unread = append(unread, err)
	}
	for _, f := range list {
		other := filepath.Join(dir, f.Name())
		if strings.HasPrefix(f.Name(), ".") {
			continue
		}
		isOwnFile := f.Name() == name || leadsTo(other, path)
		if isOwnFile {
			continue
		}
		data, err := atomicfile.Read(other, kubelet.MaxFileSize+1)
		switch {
		case errors.Is(err, fs.ErrPermission):
			unread = append(unread, err)
		case suits(kubelet.PodKey(data)):
			others = append(others, other)
		}
	}
	return others, errors.Join(unread...)
}

// secondPodFile returns the mismatch for the file other, which describes the same pod as path.
func secondPodFile(path, other, key string) error {
	hint := fmt.Sprintf("if both files are for this member, move %s out of that directory, which can stop the running pod for 20 s", other)
	if _, err := os.Lstat(location{StaticPod, path}.current()); err != nil { // the pod would stay down
		hint = fmt.Sprintf("if that is this member's file, pass its path; if it is an unwanted copy, move %s out of that directory, which stops its pod", other)
	}
	hint += "; a second etcd on this host needs another pod name" // the other file may run a voter of another cluster
	runsInstead := func(when string) error {
		return reason.Advise(fmt.Errorf("%s also describes the pod %s, and the kubelet runs it instead of %s %s", other, key, path, when), hint)
	}
	if filepath.Base(other) > filepath.Base(path) {
		return runsInstead("because it is later in sort order")
	}
	return finding.As(finding.Repairable, runsInstead("while that file is removed for a stop or for sealing"))
}

// checkSeal returns an error if the kubelet runs an unsealed copy of the pod's file.
func (k kubeletSupervisor) checkSeal() error {
	data, _ := k.bytes() // a missing file has no copy
	key := kubelet.PodKey(data)
	others, _ := findFilesOfPod(k.path, key) // an unreadable file is no evidence
	if len(others) == 0 {
		return nil
	}
	last := others[len(others)-1]
	found := cmp.Or(finding.Faults(secondPodFile(k.path, last, key))...)
	if settings, _ := (location{StaticPod, last}).load(); found == nil || settings.isSealed() {
		return nil
	}
	return reason.Advise(fmt.Errorf("%w, and it is not sealed", reason.WithoutAdvice(found)), reason.Hint(found))
}

// checkServer returns an error if the file is sealed, but etcd runs without a seal. Each change of a pod restarts it,
// so the kubelet has started that server from another file.
func (k kubeletSupervisor) checkServer(_ context.Context, database string) error {
	if now, _ := k.file.currentSettings(); !now.isSealed() { // Seal reports that
		return nil
	}
	if initialCluster, state := process.Bootstrap(database); initialCluster == "" || isSeal(initialCluster, state) {
		return nil
	}
	return reason.Advise(fmt.Errorf("%s is sealed, but etcd runs without a seal, so the kubelet has not started it from that file", k.path),
		"name the file in the kubelet's staticPodPath, and call Restart; if that file has just been changed, call again in a minute")
}

// leadsTo reports whether link is a symbolic link to path, and so always has the same content.
func leadsTo(link, path string) bool {
	root := os.DirFS("/")
	return fspath.Real(root, hostPath(link)) == fspath.Real(root, hostPath(path))
}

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

// A podView is the host as a pod sees it through its volumes.
type podView struct {
	spec Spec
	pod  *podScan
}

func (v podView) onHost(p string) (_ string, found bool) {
	m := innermost(v.pod.mounts(), p)
	if m == nil || m.hostPath == nil {
		return p, false
	}
	return m.onHost(m.subPath, p), true
}

// onHost returns the host's path for the path p inside the volume.
func (v Volume) onHost(subPath, p string) string {
	if source := path.Join(v.HostPath, subPath); source != v.at() {
		return path.Join(source, strings.TrimPrefix(path.Clean(p), v.at()))
	}
	return p
}

func (v podView) dataDir() (d DataDir) {
	d.Dir, _ = v.onHost(v.spec.DataDir)
	d.WALDir, _ = v.onHost(v.spec.WALDir)
	return d
}

func (v podView) knowsDataDir() bool          { return v.dataDir().Dir != "" && v.pod.checkDataPaths() == nil }
func (v podView) isVariable(name string) bool { return v.pod.get(name).dynamic }
func (v podView) unknownFlags() []string      { return slices.Sorted(maps.Keys(v.spec.Unknown)) }

func (v podView) account() Unit {
	get := func(key string) string {
		return cmp.Or(yamltext.Scalar(v.pod.container, "securityContext", key), yamltext.Scalar(v.pod.doc.Root, "spec", "securityContext", key))
	}
	return Unit{User: get("runAsUser"), Group: get("runAsGroup")}
}

// sharedDirs lists system directories that also hold the files of other programs.
var sharedDirs = strings.Fields(`/etc /etc/kubernetes /home /media /mnt /opt /root /run /srv /tmp /usr /usr/lib /usr/local
	/var /var/cache /var/lib /var/lib/kubelet /var/local /var/log /var/opt /var/run /var/spool /var/tmp`)

func (v podView) checkMounts() error {
	walDir := path.Clean(cmp.Or(v.spec.WALDir, v.spec.DataDir+"/member/wal"))
	m := innermost(v.pod.mounts(), walDir)
	if path.IsAbs(walDir) && v.knowsDataDir() && (m == nil || m.temporary) {
		return reason.Advise(fmt.Errorf("etcd would lose its data with the pod, because no lasting volume contains %s", walDir),
			"mount a hostPath volume for data-dir and for any wal-dir")
	}
	var unseen error
	if _, found := v.onHost(v.spec.DataDir); !found {
		unseen = finding.Doubtf("the pod has no hostPath volume for its data directory %s, so its data cannot be checked, and may be lost with the pod",
			v.spec.DataDir)
	}
	if m == nil {
		return unseen
	}
	if m.at() == walDir {
		return fmt.Errorf("volume %s is mounted at %s, but etcd creates that directory by a rename: "+
			"set wal-dir to a directory inside the volume", m.Name, walDir)
	}
	if m.Name == walVolume && slices.Contains(sharedDirs, path.Join(m.HostPath, m.subPath)) {
		return finding.All(unseen, finding.Advise(fmt.Errorf("the pod can write to all of the host's %s, because it mounts the parent of wal-dir", m.HostPath),
			fmt.Sprintf("give wal-dir a parent of its own, such as %s/wal", walDir)))
	}
	return unseen
}

func (v podView) checkFilesAreMounted() (found error) {
	mounts := v.pod.mounts()
	check := func(name, file string) {
		reportedAsTLSFile := fieldOf(name) != nil && innermost(mounts, file) == nil // see package portcheck
		if !path.IsAbs(file) || reportedAsTLSFile {
			return
		}
		if needed := resolveInPod(mounts, file); innermost(mounts, needed) == nil {
			found = finding.All(found, finding.Advise(fmt.Errorf("the pod has no volume for %s, which etcd needs for %s", needed, name),
				"unless the image has that file, mount it at that path"))
		}
	}
	for _, name := range pathSettings {
		if strings.HasSuffix(name, "-file") {
			check(name, v.spec.get(name))
		}
	}
	for _, option := range setting.SplitList(v.spec.get("auth-token")) {
		if name, file, _ := strings.Cut(option, "="); name == "priv-key" || name == "pub-key" {
			check("auth-token", file)
		}
	}
	return found
}

// resolveInPod returns the container's path of a file after the symbolic links in its volumes.
func resolveInPod(mounts []mount, file string) string {
	return "/" + fspath.FollowLinks(file, func(name string) (string, error) {
		name = "/" + name
		m := innermost(mounts, name)
		if m == nil || m.hostPath == nil || m.at() == name { // a link in the volume's own path is resolved on the host
			return "", fs.ErrInvalid
		}
		return os.Readlink(m.onHost(m.subPath, name))
	})
}
