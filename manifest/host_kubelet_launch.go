package manifest

import (
	"slices"

	"github.com/etcdjoin/etcdjoin/manifest/internal/process"
	"github.com/etcdjoin/etcdjoin/manifest/internal/yamltext"
)

// sharesKernel excludes a pod with a runtime class, because that can be a virtual machine.
func (kubeletSupervisor) sharesKernel(now hostSettings) bool {
	return now.pod != nil && yamltext.Scalar(now.pod.doc.Root, "spec", "runtimeClassName") == "" && process.OnSystemdHost()
}

// launch describes a start of the pod by the kubelet.
func (p *podScan) launch() launch {
	count := func(key string) int { return len(yamltext.Items(p.doc.Root, "spec", key)) }
	runsAlone := count("initContainers")+count("containers") <= 1
	return launch{
		mayWriteFiles:  !runsAlone,
		sameNetwork:    runsAlone && yamltext.Scalar(p.doc.Root, "spec", "hostNetwork") == "true" && process.InNetworkOfSystemd(),
		hasAllSettings: yamltext.Child(p.container, "envFrom") == nil && !slices.ContainsFunc(p.settings, func(f fileSetting) bool { return f.dynamic }),
	}
}
