package manifest

import (
	"fmt"
	"slices"
	"strings"
)

// patched applies Pod.Patch. It fails if the patch changes the member's identity or would prevent
// etcd from starting.
func (r *resolved) patched(pod []byte) ([]byte, error) {
	if r.Pod.Patch == nil {
		return pod, nil
	}
	out, err := r.Pod.Patch(slices.Clone(pod))
	if err != nil {
		return nil, fmt.Errorf("manifest: Pod.Patch: %w", err)
	}
	var faults Faults
	r.checkPatched(out, &faults)
	return out, faults.err()
}

// checkPatched parses the patched pod like the kubelet and adds its problems to faults.
func (r *resolved) checkPatched(pod []byte, faults *Faults) {
	reading, err := Read(StaticPod, "", pod)
	if err != nil {
		faults.addErr(err, "Pod.Patch", "produces a pod that cannot start: %s", asSource(err).Rule)
		return
	}
	s := reading.Spec
	for _, f := range fields {
		mayChange := !f.identity && f.name != "data-dir" && f.name != "wal-dir"
		if was, is := f.get(&r.Spec), f.get(&s); was != is && !mayChange && !r.OverrideIdentity {
			faults.add("Pod.Patch", "changes %s from %q to %q, but this setting is specific to the member: change it in the Spec, or set OverrideIdentity", f.name, was, is)
		}
	}
	if s.InitialClusterState == "new" && !r.founds {
		faults.add("Pod.Patch", "sets initial-cluster-state to new: with the state new, a joining member creates a separate cluster")
	}
	s.Version, s.TreatAs, s.OverrideIdentity, s.founds = r.Version, r.TreatAs, false, r.founds
	after, more := s.resolve()
	after.checkPod(&more)
	for _, fault := range more {
		faults.addErr(fault, "Pod.Patch", "produces an invalid pod: %s", strings.TrimSpace(fault.Error()))
	}
}
