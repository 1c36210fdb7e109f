package manifest

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/manifest/internal/yamltext"
)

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
