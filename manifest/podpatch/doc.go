// Package podpatch patches a static pod like kubeadm's --patches. Use it for pod fields that a
// [manifest.Spec] lacks.
//
//	patch, err := podpatch.Dir("/etc/kubernetes/patches")
//	spec.Pod.Patch = patch.Apply
//
// [manifest.Spec.Render] applies the patches and checks that the member's identity is unchanged.
// This is a separate module, so that only its users depend on the Kubernetes packages.
package podpatch
